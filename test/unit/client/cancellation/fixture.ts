/** Runs one scenario with a new client, cancels it at a given step, and checks that nothing is left behind. */

import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { MetaStoreClient } from "../../../../src/client/client.ts";
import type { ClientClock, Timer } from "../../../../src/client/clock.ts";
import { MetaStoreError, type Namespace, op, prefix } from "../../../../src/client/index.ts";
import { startCluster, type TestCluster } from "../../../../src/testing/index.ts";
import type { Member } from "../../../../src/testing/member.ts";
import { TcpProxy } from "../../../../src/testing/proxy.ts";
import { settleIo, until, untilSucceeds } from "../../../support/harness/polling.ts";
import { ObservedCalls } from "./observed-calls.ts";

/** What a scenario works with. The keys `a/1` and `a/2` exist, and were written at `revision`. */
export interface Context {
  readonly client: MetaStoreClient;
  /** The same keys through another client, which is never cancelled. */
  readonly rival: Namespace;
  /** Grants a lease through the other client, and attaches `keys` to it. No other key may remain attached to it. */
  grantRivalLease(...keys: string[]): Promise<bigint>;
  readonly revision: number;
  readonly signal: AbortSignal;
  /** Calls `cancel` when the signal is aborted. It is for APIs that are cancelled by a method. */
  onAbort(cancel: () => unknown): void;
  /** Calls `action` when the client has nothing left to do but wait, unless it has been cancelled. */
  whenIdle(action: () => Promise<unknown>): void;
  /** Stands for slow work of the application. After an abort or `destroy()`, it never resolves. */
  ownWork(): Promise<void>;
  /** Awaits work that is not under test, and has no steps. */
  prepare<T>(work: () => Promise<T>): Promise<T>;
  /** Declares that a lease belongs to the application, and may remain without keys. */
  keepLease(id: bigint): void;
}

export interface Scenario {
  run(context: Context): Promise<unknown>;
  readonly isRoot?: boolean;
  /** True if the server denies the request, which keeps an administrative call from changing the shared server. */
  readonly isDenied?: boolean;
  /** True if the call writes a key with a TTL, whose lease must remain if the write may have been applied. */
  readonly hasTtl?: boolean;
}

export interface Cancellation {
  readonly way: "abort" | "close" | "destroy";
  /** The position in the list that a run without cancellation returns. */
  readonly step: number;
  /** Loses the step's response, and cancels while the client deals with that. */
  readonly isResponseLost: boolean;
  /** The number of microtasks between a response and the cancellation, which selects among the `await`s in between. */
  readonly microtasks: number;
}

const LIMIT_MS = 30_000;
/** The longest delay that the fixture lets pass. It covers backoffs and polling, but no timeout or TTL. */
const DELAY_MS_MAX = 1_000;
const password = "secret";

/** A clock that stands still, and shows its timers. */
class StillClock implements ClientClock {
  readonly timers = new Set<{ delayMs: number; isUnref: boolean; fn: () => void }>();
  #nowMs = 0;

  nowMs(): number {
    return this.#nowMs;
  }

  after(delayMs: number, fn: () => void, options?: { readonly isUnref: boolean }): Timer {
    const timer = { delayMs, isUnref: options?.isUnref ?? false, fn };
    this.timers.add(timer);
    if (delayMs <= 0) setImmediate(() => this.timers.delete(timer) && fn());
    return { cancel: () => this.timers.delete(timer) };
  }

  /** Fires the shortest of the short timers that keep the process alive. */
  fireShortest(): void {
    const [timer] = [...this.timers].filter(({ isUnref }) => !isUnref).sort((a, b) => a.delayMs - b.delayMs);
    if (timer === undefined || timer.delayMs > DELAY_MS_MAX) return;
    this.timers.delete(timer);
    this.#nowMs += timer.delayMs;
    timer.fn();
  }

  /** Fires the timers that do not keep the process alive. Those that belong to a loop are set again. */
  fireUnref(): void {
    for (const timer of [...this.timers]) if (timer.isUnref && this.timers.delete(timer)) timer.fn();
  }
}

export class CancellationFixture {
  #cluster!: TestCluster;
  #root!: MetaStoreClient;
  #calls!: ObservedCalls;
  /** Gives the clients under test a port of their own, by which their calls are recognized. */
  readonly #proxy = new TcpProxy(() => () => "forward");
  #endpoint = "";
  #runs = 0;

  async start(): Promise<void> {
    this.#cluster = await startCluster();
    const { auth } = this.#cluster.connect({ timeoutMs: LIMIT_MS });
    for (const name of ["root", "app"]) {
      await auth.userAdd(name, password);
      await auth.roleAdd(name);
      await auth.userGrantRole(name, name);
    }
    await auth.roleGrantPermission("app", "readWrite", prefix("runs/"));
    await auth.enable();
    this.#root = this.#cluster.connect({ user: { name: "root", password }, timeoutMs: LIMIT_MS });
    this.#proxy.targetPort = Number(this.#cluster.endpoints[0]!.split(":")[1]);
    this.#endpoint = await this.#proxy.listen();
    this.#calls = new ObservedCalls(this.#endpoint.split(":")[1]!);
  }

  async stop(): Promise<void> {
    this.#calls?.restore();
    await this.#proxy.close();
    await this.#cluster?.close();
  }

  /** Returns the steps that the scenario took until it was cancelled, and whether it can be aborted. */
  async run(
    scenario: Scenario,
    cancellation?: Cancellation,
  ): Promise<{ steps: string[]; isAbortable: boolean }> {
    const namespace = `runs/${++this.#runs}/`;
    const rival = this.#root.namespace(namespace);
    const revision = await this.#writeKeys(rival);
    const clock = new StillClock();
    const user = { name: scenario.isRoot ? "root" : "app", password };
    const timeouts = { timeoutMs: 600_000, connectTimeoutMs: 600_000 };
    const client = new MetaStoreClient({ endpoints: this.#endpoint, user, namespace, ...timeouts }, clock);
    const controller = new AbortController();
    const steps: string[] = [];
    const onAbort: (() => unknown)[] = [];
    const whenIdle: (() => Promise<unknown>)[] = [];
    const keptLeases = new Map<bigint, string[]>();
    /** The promises that cancelling has returned. */
    const closures: unknown[] = [];
    let [isAbortable, isPreparing, isReached, isCancelled, isSettled] = [false, false, false, false, false];
    let lostMethod: string | undefined;
    let finishOwnWork: (() => void) | undefined;
    let hasSent = false;
    let activity = 0;

    const cancel = (): void => {
      isCancelled = true;
      if (cancellation!.way !== "abort") closures.push(client[cancellation!.way]());
      else {
        controller.abort();
        closures.push(...onAbort.map(async (each) => each()));
      }
    };
    // A cancelled call must not need a timer to settle. However, a graceful close lets calls finish, and a release that
    // has lost its response is repeated after a backoff.
    const isTimePassing = (): boolean =>
      isCancelled
        ? cancellation!.way === "close" || (cancellation!.way === "abort" && lostMethod !== undefined)
        : !isReached;
    const step = (kind: string, method = ""): "lose" | undefined => {
      activity++;
      hasSent ||= kind === "request";
      if (isPreparing || isReached || isSettled) return undefined;
      isReached = steps.push(`${kind} ${method}`.trim()) - 1 === cancellation?.step;
      if (!isReached) return undefined;
      if (kind === "arrival" && cancellation!.isResponseLost) {
        lostMethod = method;
        void settleIo(3).then(cancel);
        return "lose";
      }
      if (kind === "response") void afterMicrotasks(cancellation!.microtasks).then(cancel);
      else cancel();
      return undefined;
    };
    const context: Context = {
      client,
      rival,
      revision,
      get signal() {
        isAbortable = true;
        return controller.signal;
      },
      onAbort: (each) => {
        isAbortable = true;
        if (controller.signal.aborted) closures.push(each());
        else onAbort.push(each);
      },
      whenIdle: (action) => void whenIdle.push(action),
      ownWork: () => new Promise((resolve) => (finishOwnWork = resolve)),
      prepare: async (work) => {
        isPreparing = true;
        const result = await work().finally(() => (isPreparing = false));
        step("prepared");
        return result;
      },
      keepLease: (id) => void keptLeases.set(id, []),
      grantRivalLease: async (...keys) => {
        const { id } = await this.#root.leases.grant(600);
        keptLeases.set(
          id,
          keys.map((key) => namespace + key),
        );
        for (const key of keys) await rival.put(key, "", { lease: id });
        return id;
      },
    };

    this.#calls.onStep = ({ kind, method }) => step(kind, method);
    try {
      step("start");
      const settled = Promise.allSettled([scenario.run(context)]).finally(() => (isSettled = true));
      step("called");
      const isIdle = async (): Promise<boolean> => {
        const before = activity;
        await settleIo(20);
        return activity === before && hasSent && !this.#calls.isWaiting && !isPreparing;
      };
      await until(
        async () => {
          if (!(await Promise.race([isIdle(), settled.then(() => false)]))) return isSettled;
          step("idle");
          if (!isReached || cancellation?.way === "close") finishOwnWork?.();
          if (!isReached && whenIdle.length > 0) await whenIdle.shift()!();
          else if (isTimePassing()) clock.fireShortest();
          return isSettled;
        },
        "the call has settled",
        LIMIT_MS,
      );
      const [result] = await settled;
      await until(() => isCancelled === isReached);
      const error = result.status === "rejected" ? result.reason : undefined;
      if (!isCancelled)
        assert.equal(error?.code ?? error, scenario.isDenied ? "PERMISSION_DENIED" : undefined, error);
      else if (
        error !== undefined &&
        error !== controller.signal.reason &&
        !(error instanceof MetaStoreError)
      )
        throw error;

      let isClosed = false;
      void Promise.allSettled(closures).then(() => (isClosed = true));
      await untilSucceeds(async () => {
        if (isCancelled && isTimePassing()) clock.fireShortest();
        if (!this.#calls.isWaiting) clock.fireUnref();
        await settleIo(5);
        const isOpen = !isCancelled || cancellation?.way === "abort";
        const left = {
          isClosed,
          calls: [...this.#calls.open.values()],
          timers: [...clock.timers].map(({ delayMs, fn }) => `${delayMs} ms: ${fn}`),
          sockets: isOpen ? 0 : client.sockets.length,
          abortListeners: getEventListeners(controller.signal, "abort").length,
          serverWatches: (this.#cluster.members[0] as Member).server!.node.watchHub.watcherCount,
        };
        assert.deepEqual(left, {
          isClosed: true,
          calls: [],
          timers: [],
          sockets: 0,
          abortListeners: 0,
          serverWatches: 0,
        });
      }, LIMIT_MS);

      if (isCancelled && cancellation?.way === "destroy") return { steps, isAbortable };
      const mayBeWritten = scenario.hasTtl && (error === undefined || error.outcome === "unknown");
      // The client cannot know the id of a lease whose grant has lost its response. Such a lease has no keys.
      const leasesMax = Number(mayBeWritten || lostMethod === "LeaseGrant");
      await this.#checkLeases(keptLeases, leasesMax);
      return { steps, isAbortable };
    } catch (error) {
      const how = cancellation ? JSON.stringify(cancellation) : "no cancellation";
      throw new Error(`${how} after ${steps.join(", ")}: ${(error as Error).message}`, { cause: error });
    } finally {
      this.#calls.onStep = () => undefined;
      client.destroy();
      await this.#reset();
    }
  }

  async #writeKeys(rival: Namespace): Promise<number> {
    const { header } = await rival.txn({ then: [op.put("a/1", "1"), op.put("a/2", "2")] });
    return header.revision;
  }

  async #checkLeases(kept: ReadonlyMap<bigint, readonly string[]>, othersMax: number): Promise<void> {
    // This write is applied after every request that the server has received.
    await this.#root.put("barrier", "");
    const others = (await this.#root.leases.list()).filter((id) => !kept.has(id));
    assert.ok(others.length <= othersMax, `${others.length} leases remain`);
    for (const [id, keys] of kept) {
      const attached = (await this.#root.leases.timeToLive(id, { keys: true }))?.keys.map(String) ?? [];
      assert.deepEqual(
        attached.filter((key) => !keys.includes(key)),
        [],
        "keys remain",
      );
    }
  }

  /** Ends the calls and leases of a run, including those of the rival. */
  async #reset(): Promise<void> {
    await until(() => this.#calls.open.size === 0, "the client's calls have ended", LIMIT_MS);
    await settleIo(10);
    await this.#root.put("barrier", "");
    for (const id of await this.#root.leases.list()) await this.#root.leases.revoke(id);
  }
}

async function afterMicrotasks(count: number): Promise<void> {
  // grpc-js passes a stream's messages on in a later tick.
  await new Promise((resolve) => process.nextTick(resolve));
  for (let i = 0; i < count; i++) await undefined;
}
