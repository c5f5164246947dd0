/** Generates random Raft logs for comparing the memory engine with the disk engine. */

import {
  alarmAction,
  alarmType,
  type Compare,
  type CompareUnion,
  compareResult,
  compareTarget,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  type TxnRequest,
} from "../../../src/codec/index.ts";
import { type ByteString, EMPTY, fromUtf8, OPEN_END } from "../../../src/lib/bytes.ts";
import { RequestError } from "../../../src/lib/errors.ts";
import { newTimelineId, timelineReason } from "../../../src/lib/timeline.ts";
import { LEASE_TIME_UNKNOWN } from "../../../src/server/lease/index.ts";
import { assertValidTxn } from "../../../src/server/mvcc/index.ts";
import { confChangeType, type Entry, encodeConfChange, entryType } from "../../../src/server/raft/index.ts";
import {
  type Command,
  type CommandId,
  clusterVersionKnown,
  encodeCommand,
  encodeMemberChange,
  type StateMachine,
} from "../../../src/server/state/index.ts";
import { Random } from "../random.ts";

/** Size parameters of a random log. */
export interface LogShape {
  readonly keys: number;
  readonly valueBytesMax: number;
  /** Maximum number of keys that one transaction puts or deletes individually. */
  readonly operationsMax: number;
  /**
   * Whether the log first writes all keys, and then includes transactions that examine each key about a
   * thousand times.
   */
  readonly isFull: boolean;
}

type Run = Omit<CommandId, "sequence">;

const OPERATIONS_MAX = 128;
/**
 * Number of whole-keyspace comparisons in a costly transaction and in each of its nested ones. With a
 * thousand keys, the total reaches `limits.txnKeysMax`.
 */
const COMPARES_OF_ALL = 32;
const LEASES = 4;
const MEMBERS = 6;
const TERM = 1;

/**
 * A random log with commands of every kind, including duplicates and commands from outdated incarnations. The
 * same seed and store revisions give the same entries.
 */
export class RandomLog {
  readonly entries: Entry[] = [];
  readonly #random: Random;
  readonly #shape: LogShape;
  readonly #sequences = new Map<string, number>();
  #leaseTimeMs = 0;
  /**
   * Whether commands currently touch only single keys. The disk engine prefetches for many such commands
   * together.
   */
  #isSingleKeyPhase = false;
  /** Number of keys written so far by the initial fill. */
  #filled = 0;
  /** A command that often follows the previous one, because the previous one changes what it touches. */
  #next: (() => Command) | undefined;
  #state!: StateMachine;

  constructor(seed: number, shape: LogShape) {
    this.#random = new Random(seed, "log");
    this.#shape = shape;
  }

  /**
   * Appends one entry, proposed by the given incarnation or by another member. `state` is the proposer's view
   * of the state.
   */
  write(run: Run, state: StateMachine): void {
    const random = this.#random;
    this.#state = state;
    if (random.chance(0.05)) this.#isSingleKeyPhase = !this.#isSingleKeyPhase;
    const by = random.chance(0.6) ? run : { proposer: 2n, incarnationId: random.chance(0.03) ? 2 : 1 };
    const draw = random.below(100);
    if (draw === 0) this.#add(entryType.normal, new Uint8Array(0));
    else if (draw < 4) this.#add(entryType.confChange, this.#memberChange(by));
    else if (draw < 8 && this.entries.length > 0) {
      const { type, data } = random.pick(this.entries.slice(-20));
      this.#add(entryType.normal, type === entryType.normal ? data : new Uint8Array(0));
    } else this.#add(entryType.normal, encodeCommand(this.#idOf(by), this.#command()));
  }

  #add(type: Entry["type"], data: Uint8Array): void {
    this.entries.push({ term: TERM, index: this.entries.length + 1, type, data });
  }

  #idOf(run: Run): CommandId {
    const name = `${run.proposer} ${run.incarnationId}`;
    const sequence = (this.#sequences.get(name) ?? 0) + 1;
    this.#sequences.set(name, sequence);
    return { ...run, sequence };
  }

  #memberChange(by: Run): Uint8Array {
    const random = this.#random;
    const type = random.pick([
      confChangeType.addNode,
      confChangeType.addLearnerNode,
      confChangeType.updateNode,
      confChangeType.removeNode,
    ]);
    const context = encodeMemberChange({
      id: this.#idOf(by),
      peerUrls: [`http://${random.below(MEMBERS)}:1`],
      isPromotion: type === confChangeType.addNode && random.chance(0.5),
      learnersMax: 1,
      isPendingVoter: type === confChangeType.addLearnerNode && random.chance(0.3),
    });
    return encodeConfChange({ type, nodeId: BigInt(random.between(2, MEMBERS)), context });
  }

  #command(): Command {
    const random = this.#random;
    if (this.#shape.isFull && this.#filled < this.#shape.keys) return { kind: "txn", request: this.#fill() };
    // Clear alarms soon, because most commands are rejected while one is active.
    const [alarm] = this.#state.alarms.list();
    if (alarm !== undefined && random.chance(0.2))
      return { kind: "alarm", request: { action: alarmAction.deactivate, ...alarm } };
    const next = this.#next;
    this.#next = undefined;
    if (next !== undefined && random.chance(0.4)) return next();
    const draw = random.below(100);
    if (draw < 5) return { kind: "commitTime", timeMs: random.between(1, 1_000_000) };
    if (draw < 30) return { kind: "put", request: this.#put() };
    if (draw < 40) return { kind: "deleteRange", request: this.#delete() };
    if (draw < 65) return { kind: "txn", request: this.#txn() };
    if (draw < 70) return { kind: "restrictedTxn", request: this.#txn(), fullPrefixes: [this.#prefix()] };
    if (draw < 80) return { kind: "leaseRevoke", request: { id: this.#lease() } };
    if (draw < 90) return this.#grant();
    if (draw < 93 && random.chance(0.15)) return this.#beginTimeline();
    if (draw < 93) return { kind: "compaction", request: { revision: this.#revision(), physical: false } };
    if (draw < 95) {
      this.#next = () => ({ kind: "txn", request: this.#txn() });
      return { kind: "clusterVersion", version: clusterVersionKnown };
    }
    return this.#nonKeyCommand();
  }

  /** Draws the record of a forced recovery, or of a bootstrap, which is ignored unless a timeline is pending. */
  #beginTimeline(): Command {
    const { timelines, store } = this.#state;
    const revision = store.currentRevision;
    const forced = timelines.forcedRecord(newTimelineId(this.#random), 1, revision, revision);
    const record = this.#random.chance(0.7) ? forced : { ...forced, reason: timelineReason.bootstrap };
    return { kind: "beginTimeline", record };
  }

  #grant(): Command {
    const random = this.#random;
    this.#leaseTimeMs += random.below(1_000);
    const leaseTimeMs = random.chance(0.3) ? LEASE_TIME_UNKNOWN : this.#leaseTimeMs;
    return { kind: "leaseGrant", id: this.#lease(), ttl: random.between(2, 100), leaseTimeMs };
  }

  #nonKeyCommand(): Command {
    const random = this.#random;
    const id = this.#lease();
    const leaseTimeMs = this.#leaseTimeMs;
    switch (random.below(6)) {
      case 0:
        return { kind: "leaseTick", leaseTimeMs, fixed: [{ id, deadlineMs: leaseTimeMs + 5_000 }] };
      case 1:
        return { kind: "leaseFloat", ids: [id] };
      case 2:
        return { kind: "memberAttributes", memberId: 2n, name: `m${id}`, clientUrls: [] };
      case 3: {
        const request = { prefix: this.#prefix(), maxKeys: 1, maxLiveBytes: 0, maxHistoryBytes: 1_000 };
        return { kind: "quotaSet", request };
      }
      case 4:
        return { kind: "quotaRemove", request: { prefix: this.#prefix() } };
      default: {
        const alarm = random.pick([alarmType.noSpace, alarmType.corrupt]);
        return { kind: "alarm", request: { action: alarmAction.activate, memberId: 1n, alarm } };
      }
    }
  }

  #lease(): bigint {
    const random = this.#random;
    return random.chance(0.5) ? 1n : BigInt(random.between(1, LEASES));
  }

  /**
   * Draws the lease for a put. It usually exists, because an unknown lease makes the whole transaction fail.
   */
  #leaseOfPut(): bigint {
    const id = this.#lease();
    if (!this.#state.lessor.has(id) && !this.#random.chance(0.03)) return 0n;
    this.#next = () => ({ kind: "leaseRevoke", request: { id } });
    return id;
  }

  #key(number = this.#random.below(this.#shape.keys)): ByteString {
    return fromUtf8(`k${String(number).padStart(4, "0")}`);
  }

  /** Draws a prefix of one key or of ten, so that some of the prefixes overlap. */
  #prefix(): ByteString {
    return fromUtf8(this.#key().slice(0, this.#random.between(4, 5)));
  }

  /** Draws a key range that covers one, a few, many or all keys, or sometimes none. */
  #interval(): { key: ByteString; rangeEnd: ByteString } {
    const random = this.#random;
    if (this.#isSingleKeyPhase) return { key: this.#key(), rangeEnd: EMPTY };
    const key = random.chance(0.1) ? OPEN_END : this.#key();
    const rangeEnd = random.pick([EMPTY, this.#key(), this.#key(), fromUtf8("l"), OPEN_END]);
    return { key, rangeEnd };
  }

  /** Draws a revision that is near the current one, historical, or compacted. */
  #revision(): number {
    const random = this.#random;
    const { currentRevision, compactRevision } = this.#state.store;
    const historical = random.between(Math.max(1, compactRevision - 1), currentRevision + 1);
    return random.pick([
      historical,
      historical,
      currentRevision,
      currentRevision + random.below(3),
      compactRevision,
    ]);
  }

  /**
   * Draws a put. With `isKeeping`, it may keep the existing value or lease, and is then rejected if the key
   * does not exist.
   */
  #put(key = this.#key(), isKeeping = this.#random.chance(0.1)): PutRequest {
    const random = this.#random;
    const ignoreValue = isKeeping && random.chance(0.6);
    const ignoreLease = isKeeping && random.chance(0.6);
    const valueBytes = ignoreValue || random.chance(0.1) ? 0 : random.below(this.#shape.valueBytesMax);
    const lease = !ignoreLease && random.chance(0.4) ? this.#leaseOfPut() : 0n;
    const value = fromUtf8("v".repeat(valueBytes));
    return { key, value, lease, prevKv: random.chance(0.3), ignoreValue, ignoreLease };
  }

  #delete() {
    return { ...this.#interval(), prevKv: this.#random.chance(0.3) };
  }

  /** Draws a range request. It is public so that tests can also read while the log is applied. */
  range(): RangeRequest {
    const random = this.#random;
    const bound = (): number => (random.chance(0.05) ? random.below(this.#state.store.currentRevision) : 0);
    return {
      ...this.#interval(),
      limit: random.pick([0, 0, 1, 2, 5, 40, -1]),
      revision: !this.#isSingleKeyPhase && random.chance(0.3) ? this.#revision() : 0,
      sortOrder: random.pick([0, 0, 1, 2]),
      sortTarget: random.pick([0, 0, 1, 2, 3, 4]),
      serializable: random.chance(0.5),
      keysOnly: random.chance(0.2),
      countOnly: random.chance(0.2),
      minModRevision: bound(),
      maxModRevision: bound(),
      minCreateRevision: bound(),
      maxCreateRevision: bound(),
    };
  }

  #txn(): TxnRequest {
    for (;;) {
      const request = this.#anyTxn();
      if (isValid(() => assertValidTxn(request, OPERATIONS_MAX))) return request;
    }
  }

  #anyTxn(): TxnRequest {
    const random = this.#random;
    if (this.#shape.isFull && random.chance(0.1)) return this.#costlyTxn(1);
    return random.chance(0.3) ? this.#longTxn() : this.#nestedTxn(1);
  }

  #fill(): TxnRequest {
    const count = Math.min(OPERATIONS_MAX, this.#shape.keys - this.#filled);
    const success = Array.from({ length: count }, (): RequestOp => {
      return { case: "put", request: this.#put(this.#key(this.#filled++), false) };
    });
    return { compare: [], success, failure: [] };
  }

  #costlyTxn(depth: number): TxnRequest {
    const key = OPEN_END;
    const holds = { result: compareResult.greater, target: compareTarget.version, key, rangeEnd: key };
    const compare = Array.from({ length: COMPARES_OF_ALL }, (): Compare => {
      return { ...holds, union: { case: "version", value: 0 } };
    });
    const success: RequestOp[] =
      depth === 1
        ? compare.map(() => ({ case: "txn", request: this.#costlyTxn(2) }))
        : [{ case: "deleteRange", request: this.#delete() }];
    return { compare, success, failure: [] };
  }

  /** Draws a transaction that puts or deletes many keys individually, usually with the same lease. */
  #longTxn(): TxnRequest {
    const random = this.#random;
    const count = random.between(1, this.#shape.operationsMax);
    const keys = new Set(Array.from({ length: count }, () => this.#key()));
    const lease = random.chance(0.7) ? this.#leaseOfPut() : 0n;
    const isDelete = random.chance(0.2);
    const isKeeping = random.chance(0.1);
    const success = [...keys].map((key): RequestOp => {
      if (isDelete) return { case: "deleteRange", request: { key, rangeEnd: EMPTY, prevKv: false } };
      const request = this.#put(key, isKeeping);
      return { case: "put", request: isKeeping ? request : { ...request, lease } };
    });
    return { compare: [], success, failure: [] };
  }

  #nestedTxn(depth: number): TxnRequest {
    const random = this.#random;
    const several = <T>(countMax: number, each: () => T): T[] =>
      Array.from({ length: random.below(countMax + 1) }, each);
    const operation = (): RequestOp => {
      const draw = random.below(10);
      if (draw < 4) return { case: "put", request: this.#put() };
      if (draw < 6) return { case: "deleteRange", request: this.#delete() };
      if (draw < 9 || depth > 2) return { case: "range", request: this.range() };
      return { case: "txn", request: this.#nestedTxn(depth + 1) };
    };
    return {
      compare: several(2, () => this.#compare()),
      success: several(5, operation),
      failure: several(3, operation),
    };
  }

  #compare(): Compare {
    const random = this.#random;
    const { currentRevision } = this.#state.store;
    const unions: CompareUnion[] = [
      { case: "version", value: random.below(3) },
      { case: "createRevision", value: random.below(currentRevision) },
      { case: "modRevision", value: random.below(currentRevision) },
      { case: "value", value: random.chance(0.5) ? EMPTY : fromUtf8("vvv") },
      { case: "lease", value: random.chance(0.5) ? 0n : this.#lease() },
    ];
    const target = random.below(unions.length);
    const union = random.chance(0.05) ? ({ case: undefined } as const) : unions[target]!;
    return { ...this.#interval(), result: random.below(4), target, union };
  }
}

function isValid(check: () => void): boolean {
  try {
    check();
    return true;
  } catch (error) {
    if (!(error instanceof RequestError)) throw error;
    return false;
  }
}
