/**
 * A workload whose whole state follows from a few counters, so that a copy of a disk from any moment can be checked.
 *
 * Each writer performs numbered steps. A step is one transaction that advances the writer's counter and changes its keys
 * in a way that depends only on the number. It is conditional on the counter, so sending it again is harmless.
 */

import assert from "node:assert/strict";
import { between, compare, type MetaStoreClient, op } from "../../../src/client/index.ts";
import { untilSucceeds } from "../../support/harness/polling.ts";
import { WAIT_LIMIT_MS } from "./program.ts";

const writers = {
  bulk: { keyCount: 1, valueBytes: 512 * 1024 },
  leased: { keyCount: 4, valueBytes: 40 },
  plain: { keyCount: 7, valueBytes: 1_500 },
} as const;
export type Writer = keyof typeof writers;
const writerNames = Object.keys(writers) as Writer[];

/** The number of steps of each writer, and the revision of the latest compaction. */
export type Progress = Readonly<Record<Writer | "compactRevision", number>>;
export const noProgress: Progress = { bulk: 0, leased: 0, plain: 0, compactRevision: 0 };

const LEASE_ID = 7n;
const LEASE_TTL_SECONDS = 86_400;
/** Number of bulk steps that fill a log segment of 16 MiB, which also makes a snapshot due. */
const SEGMENT_STEPS = 34;
const STEPS_PER_COMPACTION = 6;
const PAST_REVISIONS_CHECKED = 4;

const counterOf = (writer: Writer): string => `step/${writer}`;
const keyOf = (writer: Writer, step: number): string => `${writer}/${step % writers[writer].keyCount}`;
const contentOf = (writer: Writer, step: number): Buffer =>
  Buffer.alloc(writers[writer].valueBytes, `${writer} ${step};`);
const deletedBy = (writer: Writer, step: number): string | undefined =>
  writer !== "bulk" && step % 3 === 0 ? keyOf(writer, step + 2) : undefined;
const revisionOf = ({ bulk, leased, plain }: Progress): number => 1 + bulk + leased + plain;

export class Workload {
  /** What the store must contain at least. */
  acknowledged: Progress;
  /** What the store may contain at most. */
  sent: Progress;
  onAcknowledged: () => void = () => {};

  constructor(acknowledged = noProgress, sent = acknowledged) {
    this.acknowledged = acknowledged;
    this.sent = sent;
  }

  /** Performs the writer's next step, or repeats one whose outcome is unknown. */
  step(client: MetaStoreClient, writer: Writer): Promise<void> {
    return outlastStalls(() => this.#step(client, writer));
  }

  async #step(client: MetaStoreClient, writer: Writer): Promise<void> {
    const step = this.acknowledged[writer] + 1;
    if (writer === "leased" && step === 1 && (await client.leases.timeToLive(LEASE_ID)) === undefined) {
      await client.leases.grant(LEASE_TTL_SECONDS, { id: LEASE_ID });
    }
    const [counter, deleted] = [counterOf(writer), deletedBy(writer, step)];
    this.sent = { ...this.sent, [writer]: Math.max(step, this.sent[writer]) };
    const { succeeded } = await client.txn({
      if: [compare.version(counter).equals(step - 1)],
      then: [
        op.put(counter, String(step)),
        op.put(keyOf(writer, step), contentOf(writer, step), writer === "leased" ? { lease: LEASE_ID } : {}),
        ...(deleted === undefined ? [] : [op.delete(deleted)]),
      ],
    });
    if (!succeeded) {
      const found = (await client.get(counter))?.version ?? 0;
      assert.equal(found, step, `${writer} is at step ${found}, but step ${step - 1} was acknowledged`);
    }
    this.#acknowledge({ [writer]: step });
  }

  /** Performs `count` steps of the two writers of small values, concurrently. */
  async write(client: MetaStoreClient, count: number): Promise<void> {
    const repeat = async (writer: Writer): Promise<void> => {
      for (let i = 0; i < count; i++) await this.step(client, writer);
    };
    await settleAll([repeat("leased"), repeat("plain")]);
  }

  /** Writes enough to cause a new log segment and a snapshot. Compactions can keep the store small meanwhile. */
  async fillSegment(client: MetaStoreClient, { isCompacting = true } = {}): Promise<void> {
    for (let i = 1; i <= SEGMENT_STEPS; i++) {
      await settleAll([this.step(client, "bulk"), this.step(client, "leased")]);
      if (isCompacting && i % STEPS_PER_COMPACTION === 0) await this.compact(client);
    }
  }

  async compact(client: MetaStoreClient): Promise<void> {
    const compactRevision = revisionOf(this.acknowledged);
    if (compactRevision <= this.sent.compactRevision) return;
    this.sent = { ...this.sent, compactRevision };
    await outlastStalls(() => client.kv.compact(compactRevision).catch(ignoreCompacted));
    this.#acknowledge({ compactRevision });
  }

  /** Checks the current keys and the lease after a forced recovery, which has raised the revision and compacted the store. */
  verifyRecovered(client: MetaStoreClient): Promise<void> {
    return outlastStalls(async () => {
      const { firstRevision } = (await client.maintenance.timelines())[0]!;
      const bump = firstRevision - revisionOf(this.acknowledged);
      assert.ok(bump > 0, `the recovery did not raise the revision above ${firstRevision}`);
      const found = await readProgress(client, 0, bump);
      assert.deepEqual(found, { ...this.acknowledged, compactRevision: 0 });
      if (found.leased > 0) assert.ok(await client.leases.timeToLive(LEASE_ID), "lost the lease");
    });
  }

  /**
   * Checks the current keys, some past revisions, the compaction and the lease. No write may be in flight.
   *
   * @throws AssertionError if an acknowledged write is missing or any data is wrong. Other errors are failed requests.
   */
  verify(client: MetaStoreClient): Promise<void> {
    return outlastStalls(() => this.#verify(client));
  }

  async #verify(client: MetaStoreClient): Promise<void> {
    const found = await readProgress(client, 0);
    for (const writer of writerNames) {
      const [step, least, most] = [found[writer], this.acknowledged[writer], this.sent[writer]];
      assert.ok(step >= least, `lost writes: ${writer} is at step ${step}, but ${least} was acknowledged`);
      assert.ok(step <= most, `${writer} is at step ${step}, but only ${most} was sent`);
    }
    const [newest, oldest] = [revisionOf(found), Math.max(1, this.sent.compactRevision)];
    const stride = Math.ceil((newest - oldest) / PAST_REVISIONS_CHECKED);
    for (let revision = oldest; revision < newest; revision += stride) await readProgress(client, revision);
    const { compactRevision } = this.acknowledged;
    if (compactRevision > 1) {
      await client.kv
        .range("any", { revision: compactRevision - 1 })
        .then(
          () => assert.fail(`lost the acknowledged compaction at revision ${compactRevision}`),
          ignoreCompacted,
        );
    }
    if (found.leased > 0) assert.ok(await client.leases.timeToLive(LEASE_ID), "lost the lease");
    // A read is a promise too. What it has returned must not disappear.
    this.acknowledged = { ...found, compactRevision };
  }

  #acknowledge(progress: Partial<Progress>): void {
    this.acknowledged = { ...this.acknowledged, ...progress };
    this.onAcknowledged();
  }
}

/** Reads all keys at a revision (0 for the current one), and checks them against the counters among them. */
async function readProgress(client: MetaStoreClient, revision: number, bump = 0): Promise<Progress> {
  const { header, kvs } = await client.kv.range(between("a", "z"), { revision });
  const actual = new Map(kvs.map((kv) => [kv.key.toString(), kv]));
  const at = `at revision ${revision || header.revision}`;
  const progress = { ...noProgress };
  const expected = new Map<string, Buffer>();
  for (const writer of writerNames) {
    progress[writer] = actual.get(counterOf(writer))?.version ?? 0;
    if (progress[writer] > 0) expected.set(counterOf(writer), Buffer.from(String(progress[writer])));
    // Each key is written once in `keyCount` steps, so earlier steps have no effect on the result.
    for (
      let step = Math.max(1, progress[writer] - writers[writer].keyCount + 1);
      step <= progress[writer];
      step++
    ) {
      expected.set(keyOf(writer, step), contentOf(writer, step));
      expected.delete(deletedBy(writer, step) ?? "");
    }
  }
  assert.equal(
    revisionOf(progress) + bump,
    revision || header.revision,
    `wrong counters ${at}: ${JSON.stringify(progress)}`,
  );
  assert.deepEqual([...actual.keys()], [...expected.keys()].sort(), `wrong keys ${at}`);
  for (const [key, { value, lease }] of actual) {
    assert.ok(expected.get(key)?.equals(value), `wrong value of ${key} ${at}`);
    assert.equal(lease, key.startsWith("leased/") ? LEASE_ID : 0n, `wrong lease of ${key} ${at}`);
  }
  return progress;
}

function ignoreCompacted(error: Error): void {
  if (!/compacted/.test(error.message)) throw error;
}

/** Repeats requests that fail only because a busy host has stalled the member for some seconds. */
export async function outlastStalls(requests: () => Promise<unknown>): Promise<void> {
  for (const deadlineMs = performance.now() + WAIT_LIMIT_MS; ;) {
    try {
      await requests();
      return;
    } catch (error) {
      if (!/stopped responding|request timed out/.test(String(error)) || performance.now() > deadlineMs)
        throw error;
    }
  }
}

/** Waits for all tasks, so that none is in flight afterwards, and then throws the first error. */
async function settleAll(tasks: readonly Promise<void>[]): Promise<void> {
  await Promise.allSettled(tasks);
  await Promise.all(tasks);
}

/** Repeats requests that fail, for example during an election, for up to `limitMs`. A failed check is not repeated. */
export async function persist(limitMs: number, attempt: () => Promise<unknown>): Promise<void> {
  const violation = await untilSucceeds(
    () =>
      attempt().then(
        () => undefined,
        (error) => (error instanceof assert.AssertionError ? error : Promise.reject(error)),
      ),
    limitMs,
  );
  if (violation !== undefined) throw violation;
}
