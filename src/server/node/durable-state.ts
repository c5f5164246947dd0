/**
 * Lets a member that stores its keys in RocksDB recover the rest of its replicated state from the same
 * database after a restart.
 */

import { decodeQuotaRules, encodeQuotaRules, type QuotaRules } from "../../codec/index.ts";
import { assert } from "../../lib/assert.ts";
import { EMPTY, fromBytes, toBytes } from "../../lib/bytes.ts";
import { DecodeError, StorageFailure } from "../../lib/errors.ts";
import type { LeaseRecord } from "../lease/index.ts";
import type { SnapshotMetadata } from "../raft/index.ts";
import {
  commitTimeRowBytes,
  decodeStateChunk,
  encodeStateChunk,
  type StateMachine,
  type StateMeta,
} from "../state/index.ts";
import type { DiskEngine, EngineCheckpoint, SideChange } from "../storage/index.ts";

/**
 * Name under which the users and roles are stored in RocksDB. Leases are stored next to them under eight-byte
 * names, so this shorter name cannot collide with a lease.
 */
const usersName = Buffer.from("users");
const quotasName = Buffer.from("quotas");
/**
 * Prefix of the RocksDB keys under which the timestamps of revisions are stored, in numbered blocks. The block's
 * number follows the prefix in decimal.
 */
const commitTimesPrefix = "commit-times/";

/**
 * Persists everything in the state machine other than the keys, when the disk engine is in use.
 *
 * Leases, users, commit times, members, alarms and the applied index go into the same atomic writes as the keys. After a
 * restart, the member replays the log from that index.
 */
export class DurableState {
  readonly #state: StateMachine;
  readonly #engine: DiskEngine;
  /**
   * The voter and learner ids of the Raft configuration that was found in RocksDB at startup. They are joined
   * into a string so that they are easy to compare.
   */
  #recordedVoters: string | undefined;
  /** The quotas in the database. Like the users, they are written only when they change. */
  #writtenQuotas: QuotaRules | undefined;

  constructor(state: StateMachine, engine: DiskEngine) {
    this.#state = state;
    this.#engine = engine;
  }

  /**
   * Loads the leases, users, members and log position that the disk engine has stored into the state machine.
   * Call this before applying any entry. Throws if this build does not support the stored cluster version.
   * @throws StorageFailure if the stored state is corrupt.
   */
  recover(): void {
    const { meta, side, attachments } = this.#engine.recovered;
    if (meta !== undefined && meta.length > 0) {
      const found = decodeMeta(meta);
      const users = side.find(({ name }) => name.equals(usersName));
      const quotas = side.find(({ name }) => name.equals(quotasName));
      const leases = side
        .filter((each) => each !== users && each !== quotas && !isCommitTimes(each))
        .map(({ value }) => decodeLease(value));
      const whole = {
        ...found.meta,
        ...(users && { auth: fromBytes(users.value) }),
        ...(quotas && { quotas: decoded(() => decodeQuotaRules(quotas.value)) }),
      };
      this.#recordedVoters = votersOf(found.position);
      this.#state.recover(found.position, whole, leases, attachments);
      this.#writtenQuotas = this.#state.quotas.stored;
      this.#state.commitTimes.recover(side.filter(isCommitTimes).map(decodeCommitTimes));
    }
    this.#state.lessor.trackChanges();
    this.#engine.setCheckpointSource(() => this.#describe());
  }

  /**
   * Checks that the member list recovered from the disk engine matches the Raft configuration stored there. A
   * mismatch means that the keys may be inconsistent too. Call this before applying any entry.
   * @throws StorageFailure if they differ.
   */
  assertConsistent(): void {
    if (this.#recordedVoters === undefined || this.#recordedVoters === votersOf(this.#state.position)) return;
    throw corruptionError("the stored member list does not match the stored Raft configuration");
  }

  /** Asks the disk engine to write the applied state to disk soon. */
  scheduleWrite(): void {
    this.#engine.flushSoon();
  }

  /**
   * Resolves once the currently applied state, or a later one, is durable in the disk engine. Rejects with
   * StorageFailure.
   */
  sync(): Promise<void> {
    return this.#engine.sync();
  }

  /** Reclaims the disk space of removed records. Reads and writes continue in the meantime. */
  defragment(): Promise<void> {
    return this.#engine.defragment();
  }

  /** Erases removed records, and earlier states of the users, from the database's files. */
  purge(): Promise<void> {
    return this.#engine.purge();
  }

  #describe(): EngineCheckpoint {
    assert(
      !this.#state.isTorn,
      "the storage engine tried to save the state machine while a Raft log entry was only partly applied",
    );
    if (this.#state.appliedIndex === 0) return { meta: new Uint8Array(0), changes: [] };
    const changes: SideChange[] = this.#state.lessor.takeChanges().map(({ id, record }) => ({
      name: leaseName(id),
      value: record === undefined ? undefined : encodeLease(record),
    }));
    // There may be 100,000 users, and the metadata is written every few commands, so users are written only
    // when they change.
    const users = this.#state.authorizer.users.takeChange();
    if (users !== undefined) changes.push({ name: usersName, value: toBytes(users) });
    for (const { position, rows } of this.#state.commitTimes.takeChanges())
      changes.push({ name: Buffer.from(`${commitTimesPrefix}${position}`), value: rows });
    const { quotas, ...meta } = this.#state.meta();
    if (quotas !== this.#writtenQuotas)
      changes.push({ name: quotasName, value: quotas && encodeQuotaRules(quotas) });
    this.#writtenQuotas = quotas;
    return { meta: encodeMeta({ ...meta, auth: EMPTY }, this.#state.position), changes };
  }
}

function votersOf({ confState: { voters, learners } }: SnapshotMetadata): string {
  return [voters, learners].map((ids) => ids.map(String).sort().join()).join(";");
}

function isCommitTimes({ name }: { readonly name: Buffer }): boolean {
  return name.toString("latin1").startsWith(commitTimesPrefix);
}

function decodeCommitTimes({ name, value }: { readonly name: Buffer; readonly value: Buffer }) {
  const position = Number(name.toString("latin1", commitTimesPrefix.length));
  if (!Number.isSafeInteger(position) || value.length % commitTimeRowBytes !== 0)
    throw corruptionError(unreadable);
  return { position, rows: value };
}

function leaseName(id: bigint): Buffer {
  const name = Buffer.alloc(8);
  name.writeBigInt64BE(id);
  return name;
}

function encodeLease(lease: LeaseRecord): Buffer {
  return encodeStateChunk({ meta: undefined, leases: [lease], records: [] });
}

function decodeLease(bytes: Buffer): LeaseRecord {
  const [lease] = decoded(() => decodeStateChunk(bytes).leases);
  if (lease === undefined) throw corruptionError(unreadable);
  return lease;
}

/**
 * Encodes the state machine's metadata for the disk engine. The result is one line of JSON with the applied
 * index, term and Raft configuration, followed by the other metadata as a snapshot chunk.
 */
function encodeMeta(meta: StateMeta, { index, term, confState }: SnapshotMetadata): Buffer {
  const hex = (ids: readonly bigint[]): string[] => ids.map((id) => id.toString(16));
  const position = JSON.stringify({
    index,
    term,
    voters: hex(confState.voters),
    learners: hex(confState.learners),
    votersOutgoing: hex(confState.votersOutgoing),
    learnersNext: hex(confState.learnersNext),
    autoLeave: confState.autoLeave,
  });
  return Buffer.concat([
    Buffer.from(`${position}\n`, "latin1"),
    encodeStateChunk({ meta, leases: [], records: [] }),
  ]);
}

function decodeMeta(bytes: Buffer): { readonly meta: StateMeta; readonly position: SnapshotMetadata } {
  const end = bytes.indexOf(0x0a);
  const { meta, position } = decoded(() => ({
    meta: decodeStateChunk(bytes.subarray(end + 1)).meta,
    position: JSON.parse(bytes.toString("latin1", 0, Math.max(0, end))) as Record<string, unknown>,
  }));
  const { index, term, autoLeave } = position;
  if (meta === undefined || typeof index !== "number" || typeof term !== "number")
    throw corruptionError(unreadable);
  const ids = (value: unknown): bigint[] => {
    if (!Array.isArray(value)) throw corruptionError(unreadable);
    return value.map((id: string) => BigInt(`0x${id}`));
  };
  const confState = {
    voters: ids(position["voters"]),
    learners: ids(position["learners"]),
    votersOutgoing: ids(position["votersOutgoing"]),
    learnersNext: ids(position["learnersNext"]),
    autoLeave: autoLeave === true,
  };
  return { meta, position: { index, term, confState } };
}

function decoded<T>(decode: () => T): T {
  try {
    return decode();
  } catch (error) {
    if (error instanceof DecodeError || error instanceof SyntaxError)
      throw corruptionError(unreadable, error);
    throw error;
  }
}

const unreadable = "the stored metadata of the state machine cannot be decoded";

function corruptionError(what: string, cause?: unknown): StorageFailure {
  return new StorageFailure(
    `the database is corrupt: ${what}`,
    "The member stops so that it does not serve corrupt data. Remove the member and add it again, or restore a snapshot.",
    { cause },
  );
}
