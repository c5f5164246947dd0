import type { ChangeRecord } from "../../../src/history/change-files/index.ts";
import { fromUtf8, toUtf8 } from "../../../src/lib/bytes.ts";
import type { VersionedRecord } from "../../../src/server/storage/index.ts";
import type { EventSeen, KeyValueSeen, RevisionEvents } from "../../support/checkers/index.ts";
import { leaseText } from "../workload/requests.ts";
import type { ViolationRecorder } from "./violation.ts";

export interface RevisionJump {
  readonly from: number;
  readonly to: number;
}

/**
 * The reference history of the store. The first member to apply a revision defines its content, and all other
 * members must agree. A forced recovery begins a new one with `fork()`.
 */
export class GoldenHistory {
  readonly log: RevisionEvents[] = [];
  readonly #records = new Map<number, string>();
  readonly #hashes = new Map<string, { readonly hash: number; readonly memberId: bigint }>();
  /** For each key, the time at which its latest deletion was first applied. The lease checks use it. */
  readonly deletedAtMs = new Map<string, number>();
  hashesCompared = 0;
  /** The revisions before and after the entry with which a forced recovery began this timeline. */
  jump: RevisionJump | undefined;
  timelineId: string | undefined;
  readonly #violationRecorder: ViolationRecorder;

  constructor(violationRecorder: ViolationRecorder) {
    this.#violationRecorder = violationRecorder;
  }

  get lastRevision(): number {
    return Math.max(this.log.at(-1)?.revision ?? 1, this.jump?.to ?? 1);
  }

  /** Returns a new reference history that shares the revisions up to `revision` with this one. */
  fork(revision: number): GoldenHistory {
    const child = new GoldenHistory(this.#violationRecorder);
    for (const each of this.log.slice(0, revision - 1)) {
      child.log.push(each);
      child.#records.set(each.revision, this.#records.get(each.revision)!);
    }
    return child;
  }

  /** Returns the first revision of this history that `other` lacks or has with other changes, if there is one. */
  firstDifferenceFrom(other: GoldenHistory): number | undefined {
    return this.log.find(({ revision }) => this.#records.get(revision) !== other.#records.get(revision))
      ?.revision;
  }

  jumped(memberId: bigint, jump: RevisionJump): void {
    const { from, to } = this.jump ?? { from: this.lastRevision, to: jump.to };
    if (jump.from !== from || jump.to !== to) {
      const detail = `member ${memberId} jumps from ${jump.from} to ${jump.to}, not from ${from} to ${to}`;
      this.#violationRecorder.fail("a timeline has one first revision", detail);
    }
    this.jump = jump;
  }

  /** Checks that all members serve clients under the same timeline ID. */
  serves(memberId: bigint, timelineId: string): void {
    this.timelineId ??= timelineId;
    if (timelineId !== "" && timelineId === this.timelineId) return;
    const detail = `member ${memberId} serves timeline "${timelineId}", not "${this.timelineId}"`;
    this.#violationRecorder.fail("members serve one timeline", detail);
  }

  committed(memberId: bigint, revision: number, records: readonly VersionedRecord[], nowMs: number): void {
    const text = records.map(recordText).join("\n");
    const known = this.#records.get(revision);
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
    this.#records.set(revision, text);
    const events = records.map((record) => eventOf(record, revision));
    for (const { type, kv } of events) if (type === "delete") this.deletedAtMs.set(kv.key, nowMs);
    this.log.push({ revision, events });
  }

  /** Returns the changes of a revision as text, which is empty for a revision that a forced recovery has skipped. */
  textAt(revision: number): string {
    return this.#records.get(revision) ?? "";
  }

  /** Returns the key-value pairs at a revision, sorted by key. */
  contentAt(revision: number): KeyValueSeen[] {
    const content = new Map<string, KeyValueSeen>();
    for (const { events } of this.log.filter((each) => each.revision <= revision)) {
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

export function recordText({
  key,
  value,
  createRevision,
  version,
  lease,
  tombstone,
  stamp,
}: ChangeRecord): string {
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
