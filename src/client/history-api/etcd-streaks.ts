/**
 * Derives the streaks of etcd's puts without a recorder. src/history/streak.ts defines the terms.
 *
 * etcd has no times and no authors, so the values decide. A real change is routine if its key has had at least 20 earlier puts,
 * and if the last 20 puts gave it at least ten different values. A flag never has that many. The search for them ends at a new lease,
 * at several unchanged puts in a row, and at a long pause, which is measured in revisions.
 *
 * The result depends only on the key's own puts, and not on the revision at which a read starts. Earlier puts are looked up one by
 * one, because a replay from the compaction revision would cost etcd time for all keys. A run is taken to begin with the key's
 * creation, and the key's version stands for its overwrites.
 */

import type { ChangeRecord, StoredChange } from "../../history/change-files/index.ts";
import {
  isKubernetesObject,
  isRoutine,
  isUnchanged,
  ROUTINE_OVERWRITES,
  streakOf,
  UNCHANGED_STREAK,
} from "../../history/index.ts";
import { type ByteString, toBytes } from "../../lib/bytes.ts";
import { crc32 } from "../../lib/hash/crc32.ts";
import { CompactedError } from "../errors.ts";
import type { CallOptions } from "../options.ts";
import type { Scope } from "../scope.ts";

/** Number of a key's puts that are examined. */
const WINDOW_PUTS = 20;
/** Number of unchanged puts in a row that show that a key changes only occasionally. */
const UNCHANGED_PUTS_MAX = 3;
const PAUSE_REVISIONS_MAX = 10_000;
/** Limits on the revisions whose lookups run concurrently. */
const BATCH = { changes: 64, sizeBytes: 4 * 1024 * 1024 };
/** Number of keys whose last puts are remembered. A forgotten key only needs its lookups again. */
const KEYS_MAX = 10_000;

/** A put of a key, linked to the one before it. */
interface Put extends Pick<ChangeRecord, "modRevision" | "lease"> {
  readonly checksum: number;
  /** Undefined until it is needed. It resolves to undefined if etcd has compacted that put. */
  earlier?: Promise<Put | undefined> | undefined;
}

export class EtcdStreaks {
  readonly #scope: Scope;
  readonly #options: CallOptions;
  /** The consecutive puts that have been read of each key, oldest first. */
  readonly #recent = new Map<ByteString, Put[]>();

  constructor(scope: Scope, options: CallOptions) {
    this.#scope = scope;
    this.#options = options;
  }

  /** Yields revisions with the streaks of their puts. They must come oldest first, with their values and previous versions. */
  async *addTo(
    revisions: AsyncIterable<readonly StoredChange[]>,
  ): AsyncGenerator<readonly StoredChange[], void> {
    let batch: (readonly StoredChange[])[] = [];
    let [count, sizeBytes] = [0, 0];
    for await (const changes of revisions) {
      batch.push(changes);
      count += changes.length;
      for (const { record } of changes) sizeBytes += record.value.length;
      if (count < BATCH.changes && sizeBytes < BATCH.sizeBytes) continue;
      yield* await this.#completeAll(batch);
      [batch, count, sizeBytes] = [[], 0, 0];
    }
    yield* await this.#completeAll(batch);
  }

  async #completeAll(batch: readonly (readonly StoredChange[])[]): Promise<StoredChange[][]> {
    const completed = await Promise.all(batch.map((changes) => this.#complete(changes)));
    for (const { record } of batch.flat()) {
      const recent = this.#recent.get(record.key) ?? [];
      if (recent.splice(0, recent.length - WINDOW_PUTS).length > 0) recent[0]!.earlier = undefined;
    }
    return completed;
  }

  /** The real changes of a revision are routine only together, so that its entry is the same with and without a recorder. */
  async #complete(changes: readonly StoredChange[]): Promise<StoredChange[]> {
    const puts = changes.map((change) => this.#link(change));
    const streaks = changes.map(localStreakOf);
    const real = [...streaks.keys()].filter((index) => !isUnchanged({ streak: streaks[index] }));
    const candidates = real.filter((index) => isRoutine({ streak: streaks[index] }));
    let verdict: Verdict = candidates.length === real.length ? "busy" : "quiet";
    for (let at = 0; verdict === "busy" && at < candidates.length; at += BATCH.changes) {
      const verdicts = await Promise.all(
        candidates
          .slice(at, at + BATCH.changes)
          .map((index) => this.#judge(changes[index]!.record.key, puts[index]!)),
      );
      verdict = verdicts.includes("quiet") ? "quiet" : verdicts.includes("unknown") ? "unknown" : "busy";
    }
    if (verdict !== "busy")
      for (const index of candidates)
        streaks[index] = verdict === "quiet" ? 0 : earlyStreakOf(changes[index]!.record);
    return changes.map(({ record, previous }, index) => ({
      record: { ...record, streak: streaks[index] },
      previous,
    }));
  }

  /** Remembers a put, unless it creates its key. */
  #link({ record, previous }: StoredChange): Put | undefined {
    if (record.tombstone || record.version === 1) return undefined;
    let recent = this.#recent.get(record.key);
    if (recent === undefined || recent.at(-1)?.modRevision !== previous?.modRevision) {
      if (this.#recent.size >= KEYS_MAX) this.#recent.clear();
      recent = previous === undefined ? [] : [toPut(previous)];
      this.#recent.set(record.key, recent);
    }
    const put = toPut(record);
    put.earlier = Promise.resolve(recent.at(-1));
    recent.push(put);
    return put;
  }

  async #judge(key: ByteString, newest: Put): Promise<Verdict> {
    const checksums = new Set([newest.checksum]);
    let unchangedCount = 0;
    for (let later = newest, count = 1; count < WINDOW_PUTS; count++) {
      later.earlier ??= this.#lookUp(key, later.modRevision - 1);
      const put = await later.earlier;
      if (put === undefined) return "unknown";
      unchangedCount = put.checksum === later.checksum ? unchangedCount + 1 : 0;
      const isPause = later.modRevision - put.modRevision > PAUSE_REVISIONS_MAX;
      if (isPause || put.lease !== later.lease || unchangedCount === UNCHANGED_PUTS_MAX) break;
      if (checksums.add(put.checksum).size === ROUTINE_OVERWRITES) return "busy";
      later = put;
    }
    return "quiet";
  }

  async #lookUp(key: ByteString, revision: number): Promise<Put | undefined> {
    try {
      const [kv] = (await this.#scope.kv.range(toBytes(key), { ...this.#options, revision })).kvs;
      return kv && toPut(kv.message);
    } catch (error) {
      if (error instanceof CompactedError && !error.isNewTimeline) return undefined;
      throw error;
    }
  }
}

/** What the earlier puts show. It is unknown if they are compacted. */
type Verdict = "busy" | "quiet" | "unknown";

/** Returns the streak that a change has by itself. A routine one still has to be confirmed. */
function localStreakOf({ record, previous }: StoredChange): number {
  const { key, value, lease, version, tombstone } = record;
  if (tombstone || (previous !== undefined && previous.lease !== lease)) return 0;
  if (previous?.value === value) return UNCHANGED_STREAK;
  if (isKubernetesObject(key, value)) return 0;
  return version > WINDOW_PUTS ? streakOf(version - 1, version - 1) : earlyStreakOf(record);
}

/** Returns the streak of a put that is not routine, but is folded if its key becomes busy. */
function earlyStreakOf({ version }: ChangeRecord): number {
  return streakOf(Math.min(version, ROUTINE_OVERWRITES) - 1, version - 1);
}

function toPut({ modRevision, lease, value }: Pick<ChangeRecord, "modRevision" | "lease" | "value">): Put {
  return { modRevision, lease, checksum: crc32(toBytes(value)) };
}
