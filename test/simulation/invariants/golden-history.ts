import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import type { VersionedRecord } from "../../../src/server/storage/index.ts";
import type { EventSeen, KeyValueSeen, RevisionEvents } from "../../support/checkers/index.ts";
import { leaseText } from "../workload/requests.ts";
import type { ViolationRecorder } from "./violation.ts";

/**
 * The reference history of the store. The first member to apply a revision defines its content, and all other
 * members must agree.
 */
export class GoldenHistory {
  readonly log: RevisionEvents[] = [];
  readonly #records: string[] = [];
  readonly #hashes = new Map<string, { readonly hash: number; readonly memberId: bigint }>();
  /** For each key, the time at which its latest deletion was first applied. The lease checks use it. */
  readonly deletedAtMs = new Map<string, number>();
  hashesCompared = 0;
  readonly #violationRecorder: ViolationRecorder;

  constructor(violationRecorder: ViolationRecorder) {
    this.#violationRecorder = violationRecorder;
  }

  get lastRevision(): number {
    return this.log.length + 1;
  }

  committed(memberId: bigint, revision: number, records: readonly VersionedRecord[], nowMs: number): void {
    const text = records.map(recordText).join("\n");
    const known = this.#records[revision];
    if (known !== undefined) {
      if (known !== text) {
        this.#violationRecorder.fail(
          "equal revisions",
          `member ${memberId} at ${revision}:\n${text}\nnot\n${known}`,
        );
      }
      return;
    }
    if (revision !== this.lastRevision + 1) {
      const detail = `member ${memberId} created revision ${revision} after ${this.lastRevision}`;
      this.#violationRecorder.fail("revisions go up by one", detail);
    }
    this.#records[revision] = text;
    const events = records.map((record) => eventOf(record, revision));
    for (const { type, kv } of events) if (type === "delete") this.deletedAtMs.set(kv.key, nowMs);
    this.log.push({ revision, events });
  }

  /** Returns the key-value pairs at a revision, sorted by key. */
  contentAt(revision: number): KeyValueSeen[] {
    const content = new Map<string, KeyValueSeen>();
    for (const { events } of this.log.slice(0, revision - 1)) {
      for (const { type, kv } of events) {
        if (type === "delete") content.delete(kv.key);
        else content.set(kv.key, kv);
      }
    }
    return [...content.values()].sort((left, right) => (left.key < right.key ? -1 : 1));
  }

  /**
   * Records a member's KV hash at a revision, and compares it with the hashes of other members.
   *
   * A hash remembered from a compaction is only compared with other remembered hashes. As in etcd, it differs
   * from a freshly computed hash if no key is alive and a key was deleted at exactly that revision, because
   * that tombstone is kept.
   */
  hashed(
    memberId: bigint,
    found: {
      readonly hash: number;
      readonly compactRevision: number;
      readonly hashRevision: number;
      readonly isRemembered: boolean;
    },
  ): void {
    const { hashRevision, compactRevision, isRemembered } = found;
    const key = `${hashRevision} ${compactRevision}${isRemembered ? " left by a compaction" : ""}`;
    const known = this.#hashes.get(key);
    if (known === undefined) {
      this.#hashes.set(key, { hash: found.hash, memberId });
      return;
    }
    this.hashesCompared++;
    if (known.hash === found.hash) return;
    const detail = `members ${known.memberId} and ${memberId} differ at ${key}: ${known.hash}, ${found.hash}`;
    this.#violationRecorder.fail("equal hashes", detail);
  }
}

function recordText({
  key,
  value,
  createRevision,
  version,
  lease,
  tombstone,
  stamp,
}: VersionedRecord): string {
  const by = stamp ? ` by ${stamp.authorKind} ${stamp.author} at ${stamp.timeMs} for ${stamp.note}` : "";
  return `${tombstone ? "delete" : "put"} ${key}=${value} ${createRevision} ${version} ${leaseText(lease)}${by}`;
}

function eventOf(record: VersionedRecord, revision: number): EventSeen {
  const key = toUtf8(record.key);
  if (record.tombstone) {
    const kv = { key, value: "", createRevision: 0, modRevision: revision, version: 0, lease: "" };
    return { type: "delete", kv, prev: undefined };
  }
  const { createRevision, version } = record;
  const kv = {
    key,
    value: toUtf8(record.value),
    createRevision,
    modRevision: revision,
    version,
    lease: leaseText(record.lease),
  };
  return { type: "put", kv, prev: undefined };
}

/** Returns the smallest key that is greater than all keys with this prefix. */
export function endOfPrefix(prefix: string): string {
  const bytes = fromUtf8(prefix);
  return prefix.slice(0, -1) + String.fromCharCode(bytes.charCodeAt(bytes.length - 1) + 1);
}
