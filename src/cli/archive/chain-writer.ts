/** Writes one chain to the store: its base, the segments from the spool, and the head. */

import type { FollowResponse } from "../../codec/index.ts";
import { assert } from "../../lib/assert.ts";
import type { ArchiverContext } from "./archiver-context.ts";
import { type Chain, objectsOf, readCatalog, withoutBridges } from "./catalog.ts";
import { encodeManifest, type ObjectName, type Point, sealObject } from "./format.ts";
import { LogFollower } from "./log-follower.ts";
import { removeChain } from "./retention.ts";
import type { ChainState, Spool, SpooledChain } from "./spool.ts";

export class ChainWriter {
  readonly chain: SpooledChain;
  /** Undefined for a chain from an earlier process that cannot be continued. */
  readonly follower: LogFollower | undefined;
  /** The newest point that can be restored from this chain, and the monotonic time at which it was stored. */
  stored: { readonly point: Point; readonly atMs: number } | undefined;
  /** True if the chain cannot be extended, because its base has failed or some of its objects have disappeared. */
  isLost = false;
  isRetired = false;
  /** The index of the last entry in the base, once the base is known to be stored. */
  baseIndex = 0;
  readonly #context: ArchiverContext;
  readonly #spool: Spool;
  readonly #cancelled = new AbortController();
  /** The highest index that is known to be in the store. Undefined until a resumed chain has been checked. */
  #storedIndex: number | undefined;
  /** The state that the newest head describes. */
  #headState: ChainState | undefined;
  /** The keys of the heads that may be in the store. */
  #heads: string[] = [];
  #isCheckDue = false;

  constructor(context: ArchiverContext, spool: Spool, chain: SpooledChain) {
    this.#context = context;
    this.#spool = spool;
    this.chain = chain;
    this.follower = chain.state && new LogFollower(context, spool, chain);
  }

  /** True if the chain has its base, and nothing is known to prevent its growth. */
  get isLive(): boolean {
    const { follower } = this;
    const isFollowing = follower !== undefined && !follower.isRejected && !follower.isSpoolLost;
    return isFollowing && !this.isLost && !this.isRetired && this.chain.baseBytes !== undefined;
  }

  /** True if the store has everything that the spool has. */
  get isUploaded(): boolean {
    const { queue, state, baseBytes } = this.chain;
    return baseBytes !== undefined && queue.length === 0 && state === this.#headState;
  }

  /** Runs until the chain is retired or lost, and then removes it from the spool. Rejects if `signal` is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    const context = this.#context;
    const cancel = (): void => this.#cancelled.abort();
    signal.addEventListener("abort", cancel);
    const own = this.#cancelled.signal;
    const tasks = [this.#upload(own), this.follower?.run(own) ?? Promise.resolve()];
    await Promise.all(tasks.map((task) => context.spawn(task, own)));
    signal.removeEventListener("abort", cancel);
    await context.until(() => this.isRetired, signal);
    if (this.isLost) await context.attempt("retention", signal, () => this.#removeRemains(signal));
    await context.retry("spool", signal, () => this.#spool.remove(this.chain));
  }

  /** Stores the base, whose `baseStart` event has been read from `events` and had the point `start`. */
  async writeBase(
    start: Point,
    secret: string,
    events: AsyncIterator<FollowResponse>,
    signal: AbortSignal,
  ): Promise<void> {
    const context = this.#context;
    const { folder } = this.chain;
    let previous = secret;
    let parts = 0;
    let sizeBytes = 0;
    const put = async (name: ObjectName, body: readonly Uint8Array[]): Promise<void> => {
      const { key, bytes, digest } = await sealObject(
        { folder, name, previous },
        body,
        context.options.encryption,
      );
      await context.retry("base", signal, () => context.put(key, bytes, signal));
      previous = digest;
    };
    for (let held: Uint8Array[] = [], heldBytes = 0, isComplete = false; !isComplete;) {
      const event: FollowResponse | undefined = (await events.next()).value;
      if (event?.kind === "baseData") {
        held.push(event.data);
        heldBytes += event.data.length;
        sizeBytes += event.data.length;
      } else {
        isComplete = event?.kind === "baseEnd" && event.sizeBytes === sizeBytes;
        assert(isComplete, `the member has sent an incomplete base of ${sizeBytes} bytes`);
        await events.return?.();
      }
      if (heldBytes < (isComplete ? 1 : context.objectBytes)) continue;
      await put({ kind: "part", number: ++parts }, held);
      held = [];
      heldBytes = 0;
    }
    // Anyone could start a bridge with an empty secret.
    const timelineSecret = this.chain.state!.timelineSecret || undefined;
    const { spoolPath } = context.options;
    await put({ kind: "manifest", parts, point: start }, encodeManifest({ timelineSecret, spoolPath }));
    this.baseIndex = start.index;
    this.#storedIndex = start.index;
    await this.chain.markBaseStored(sizeBytes);
    this.#onStored(start);
  }

  /** Makes the writer verify that the store still has the chain. */
  requestCheck(): void {
    this.#isCheckDue = true;
    this.#context.notify();
  }

  /** Stops following the log. What has been received is still uploaded. */
  retire(): void {
    this.isRetired = true;
    this.follower?.stop();
    this.#context.notify();
  }

  /** Stops all work on the chain. */
  abandon(): void {
    this.isLost = true;
    this.stored = undefined;
    this.#cancelled.abort();
    this.#context.notify();
  }

  /** Performs one operation on the store at a time, so that a check never races with an upload. */
  async #upload(signal: AbortSignal): Promise<void> {
    const context = this.#context;
    const { chain } = this;
    const isOver = () => this.isRetired && this.follower?.isFinished !== false;
    await context.until(() => chain.baseBytes !== undefined, signal);
    if (this.#storedIndex === undefined) await context.retry("check", signal, () => this.#check(signal));
    while (!(isOver() && this.isUploaded)) {
      await context.until(() => this.#isCheckDue || !this.isUploaded || isOver(), signal);
      if (this.#isCheckDue) {
        this.#isCheckDue = false;
        await context.attempt("check", signal, () => this.#check(signal));
      }
      if (chain.queue.length > 0) await context.retry("upload", signal, () => this.#putSegment(signal));
      if (chain.queue.length === 0 && !this.isUploaded) await this.#replaceHead(signal);
      context.notify();
    }
  }

  async #putSegment(signal: AbortSignal): Promise<void> {
    const segment = this.chain.queue[0]!;
    const bytes = await this.chain.bytesOf(segment);
    if (bytes === undefined) return this.#lose(`${segment.file} in the spool is missing or corrupt`);
    await this.#context.put(segment.key, bytes, signal);
    this.#storedIndex = Math.max(this.#storedIndex!, segment.lastIndex);
    this.#onStored(segment.point);
    await this.chain.dequeue();
  }

  async #replaceHead(signal: AbortSignal): Promise<void> {
    const context = this.#context;
    const { folder } = this.chain;
    const state = this.chain.state!;
    const { position, point, previous } = state;
    if (position.index !== this.#storedIndex)
      return this.#lose(`the spool lacks entries before ${position.index + 1}`);
    const name = { kind: "head", lastIndex: position.index, point } as const;
    const { key, bytes } = await sealObject({ folder, name, previous }, [], context.options.encryption);
    await context.retry("upload", signal, () => context.put(key, bytes, signal));
    this.#onStored(point);
    // If a removal fails, the next check finds the head again.
    const older = this.#heads.filter((each) => each !== key);
    this.#heads = [key];
    if (older.length > 0) {
      await context.attempt("retention", signal, async () => {
        for (const each of older) await context.options.store.delete(each, signal);
      });
    }
    this.#headState = state;
  }

  /** Compares the chain in the store with what this writer has uploaded. */
  async #check(signal: AbortSignal): Promise<void> {
    const listed = await this.#list(signal).then((chain) => chain && withoutBridges(chain));
    if (listed?.restorable === undefined || listed.damage !== undefined)
      return this.#lose(listed?.damage ?? "its manifest is missing");
    const { lastIndex, segments, start, end } = listed.restorable;
    const { queue, state } = this.chain;
    // The last upload may have succeeded without a response, or before a crash.
    const queued = new Set(queue.map(({ key }) => key));
    const confirmedIndex = segments.find(({ key }) => queued.has(key))?.firstIndex ?? lastIndex + 1;
    const expectedIndex = queue[0]?.firstIndex ?? (state?.position.index ?? lastIndex) + 1;
    if (confirmedIndex < expectedIndex)
      return this.#lose(`the entries after ${confirmedIndex - 1} are missing`);
    if (confirmedIndex > expectedIndex || lastIndex > (state?.position.index ?? lastIndex))
      return this.#lose("another archiver has continued it from a copy of the spool");
    this.baseIndex = start.index;
    this.#storedIndex = lastIndex;
    this.#heads = objectsOf(listed.objects, "head").map(({ key }) => key);
    if (this.stored === undefined) this.#onStored(end);
  }

  /**
   * Removes the objects of a base that was never completed. If a base has disappeared instead, only the heads are removed,
   * so that the chain no longer counts as damaged and retention removes it in time.
   */
  async #removeRemains(signal: AbortSignal): Promise<void> {
    const listed = await this.#list(signal);
    if (listed === undefined || objectsOf(listed.objects, "manifest").length > 0) return;
    const hasOnlyParts = listed.points.length === 0;
    await removeChain(
      this.#context.options.store,
      hasOnlyParts ? listed.objects : objectsOf(listed.objects, "head"),
      signal,
    );
  }

  async #list(signal: AbortSignal): Promise<Chain | undefined> {
    return (await readCatalog(this.#context.options.store, { folder: this.chain.folder, signal })).chains[0];
  }

  #onStored(point: Point): void {
    if (this.isLost || point === this.stored?.point) return;
    this.stored = { point, atMs: this.#context.options.clock.nowMs() };
    this.#context.notify();
  }

  #lose(reason: string): void {
    this.#context.options.log.error("the chain cannot be continued", { chain: this.chain.folder, reason });
    this.abandon();
  }
}
