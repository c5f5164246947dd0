/**
 * Writes to the destination cluster of a mirror, and stops the mirror if another client writes to the
 * mirrored keys there. Otherwise a mirror that is left running after applications have moved to the
 * destination would undo their writes.
 */

import { type KeyValue, type MetaStoreError, op, type Watcher } from "../../client/index.ts";
import { isTooLarge } from "../errors/error-report.ts";
import { CommandError, exitCode } from "../errors/exit-codes.ts";
import { ExplainedError } from "../errors/explained-error.ts";
import { inBatches } from "../transfer/batches.ts";
import { quoted } from "../transfer/formats/entry.ts";
import type { Clusters } from "./clusters.ts";
import type { Continuity } from "./continuity.ts";

/**
 * A change that a mirror makes at its destination: a put of `wanted`, or a deletion if `wanted` is undefined.
 */
export interface Write {
  readonly key: Buffer;
  readonly wanted: KeyValue | undefined;
}

/**
 * Maximum number of transactions with an unknown outcome that a mirror remembers, so that it does not mistake
 * them for another client's writes if they are applied late.
 */
const UNCERTAIN_MAX = 16;

/** Returns the size of the key and the value of a write. */
export function sizeBytesOf({ key, wanted }: Write): number {
  return key.length + (wanted?.message.value.length ?? 0);
}

/**
 * Writes to a mirror's destination cluster, one transaction at a time, and detects writes by other clients
 * there. The caller must wait for each write to finish before it starts the next.
 */
export class Writer {
  readonly #clusters: Clusters;
  readonly #continuity: Continuity;
  /**
   * The destination revisions that `mirror` itself has written and not yet seen in its watch on the
   * destination. They distinguish its own writes from those of other clients.
   */
  readonly #ownRevisions = new Set<number>();
  /**
   * The mirror's transactions that failed with an unknown outcome, such as a timeout. The destination may
   * still apply them.
   */
  #uncertain: (readonly Write[])[] = [];
  #inFlight: Promise<unknown> = Promise.resolve();
  /**
   * The destination's revision after the mirror's latest write, or before its first one. A key with a higher
   * modification revision may have been written by another client.
   */
  #knownRevision: number;

  /**
   * Creates the object through which a mirror writes to its destination cluster.
   * @param revision - The destination's current revision.
   */
  constructor(clusters: Clusters, continuity: Continuity, revision: number) {
    this.#continuity = continuity;
    this.#clusters = clusters;
    this.#knownRevision = revision;
  }

  /** Writes changes to distinct keys, in as many transactions as the destination's limits require. */
  write(writes: readonly Write[], signal: AbortSignal): Promise<void> {
    return inBatches(writes, sizeBytesOf, (batch) =>
      this.#commit(batch, signal).catch((error: MetaStoreError) => {
        if (batch.length > 1 || !isTooLarge(error)) throw error;
        throw new ExplainedError(error, { why: `the destination rejected key ${quoted(batch[0]!.key)}` });
      }),
    );
  }

  /**
   * Writes revisions of the source in order. A transaction holds whole revisions, unless a revision is too large.
   *
   * @param onSplit - Called for a revision that is too large for one transaction, before its parts are written.
   */
  writeRevisions<T extends { readonly writes: readonly Write[] }>(
    revisions: readonly T[],
    signal: AbortSignal,
    onSplit: (revision: T) => void,
  ): Promise<void> {
    const sizeOf = ({ writes }: T) => writes.reduce((sum, write) => sum + sizeBytesOf(write), 0);
    return inBatches(revisions, sizeOf, async (batch) => {
      // A transaction may write a key only once, so it gets the last change of each key.
      const last = new Map(
        batch.flatMap(({ writes }) => writes.map((each) => [nameOf(each), each] as const)),
      );
      const writes = [...last.values()];
      await this.#commit(writes, signal).catch((error: MetaStoreError) => {
        if (batch.length > 1 || !(error.etcdCode === "tooManyOps" || isTooLarge(error))) throw error;
        if (writes.length > 1) onSplit(batch[0]!);
        return this.write(writes, signal);
      });
    });
  }

  /**
   * Checks that a key read from the mirror's destination was not just written by another client. The watch
   * that normally detects such writes may not have reported it yet.
   * @throws CommandError if another client has written the key since the mirror's last write.
   */
  assertOwn(kv: KeyValue): void {
    if (kv.modRevision > this.#knownRevision && !this.#uncertain.some((writes) => includes(writes, kv)))
      throw foreignWriteError(kv);
  }

  /**
   * Reads a watch on the mirror's destination until it ends, and checks that the mirror itself made each
   * change.
   *
   * @param onLateWrite - Called if a transaction with an unknown outcome was applied, possibly out of order.
   * @throws CommandError if another client has changed a key.
   */
  async guard(watcher: Watcher, onLateWrite: () => void): Promise<void> {
    for await (const events of watcher.revisions()) {
      const { revision, kv: first } = events[0]!;
      // The event can arrive before the response to the transaction that caused it.
      if (!this.#ownRevisions.has(revision)) await this.#inFlight;
      if (this.#ownRevisions.delete(revision)) continue;
      const index = this.#uncertain.findIndex((writes) => events.every(({ kv }) => includes(writes, kv)));
      if (index < 0) throw foreignWriteError(first);
      this.#uncertain.splice(index, 1);
      this.#knownRevision = Math.max(this.#knownRevision, revision);
      onLateWrite();
    }
  }

  async #commit(writes: readonly Write[], signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    if (writes.length === 0) return;
    const operations = writes.map(({ key, wanted }) => (wanted ? op.put(key, wanted.value) : op.delete(key)));
    // The signal prevents a transaction that waits for a connection from reaching a replaced destination.
    const transaction = this.#clusters.destination.txn({ signal });
    for (const operation of operations) transaction.do(operation);
    const committed = transaction.commit().then(
      ({ header, responses }) => {
        this.#continuity.noteRevision("destination", header.revision);
        // Deleting keys that do not exist creates no revision.
        if (responses.every((each) => each.kind === "delete" && each.deleted === 0)) return;
        this.#ownRevisions.add(header.revision);
        this.#knownRevision = header.revision;
      },
      (error: MetaStoreError) => {
        if (error.outcome === "unknown") this.#uncertain = [...this.#uncertain, writes].slice(-UNCERTAIN_MAX);
        throw error;
      },
    );
    this.#inFlight = committed.catch(() => undefined);
    await committed;
  }
}

function nameOf({ key }: Write): string {
  return key.toString("latin1");
}

/**
 * Returns true if one of the mirror's `writes` has the same key and value as `kv`. A `kv` with version 0
 * stands for a deletion, and matches a write that deletes its key.
 */
function includes(writes: readonly Write[], kv: KeyValue): boolean {
  const value = kv.version === 0 ? undefined : kv.message.value;
  return writes.some((write) => nameOf(write) === kv.message.key && write.wanted?.message.value === value);
}

function foreignWriteError(kv: KeyValue): CommandError {
  return new CommandError(
    "CONDITION_FAILED",
    exitCode.conditionFailed,
    `the mirror stopped, because another client changed key ${quoted(kv.key)} at the destination (revision ${kv.modRevision})`,
    "if the applications now use the destination, leave the mirror stopped; otherwise stop the client that writes to the destination, and start the mirror again",
  );
}
