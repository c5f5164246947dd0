import { assert } from "../../lib/assert.ts";
import { EMPTY, fromBytes, toBytes } from "../../lib/bytes.ts";
import { DecodeError, StorageFailure } from "../../lib/errors.ts";
import type { LeaseRecord } from "../lease/index.ts";
import type { SnapshotMetadata } from "../raft/index.ts";
import { decodeStateChunk, encodeStateChunk, type StateMachine, type StateMeta } from "../state/index.ts";
import type { DiskEngine, EngineCheckpoint, SideChange } from "../storage/index.ts";

/** Of the users beside the records, where each lease has a name of eight bytes. */
const usersName = Buffer.from("users");

/**
 * A state whose records are kept by an engine on disk: everything else that the log determines goes there too, in the
 * same writes, with the log index that it all belongs to. After a restart the log is applied from there on.
 */
export class DurableState {
  readonly #state: StateMachine;
  readonly #engine: DiskEngine;
  /** Who voted, as it was written beside the members. */
  #recordedVoters: string | undefined;

  constructor(state: StateMachine, engine: DiskEngine) {
    this.#state = state;
    this.#engine = engine;
  }

  /** Brings the state to where the engine is. Before anything is applied. Throws StorageFailure. */
  recover(): void {
    const { meta, side, attachments } = this.#engine.recovered;
    if (meta !== undefined && meta.length > 0) {
      const found = decodeMeta(meta);
      const users = side.find(({ name }) => name.equals(usersName));
      const leases = side.filter((each) => each !== users).map(({ value }) => decodeLease(value));
      const whole = users === undefined ? found.meta : { ...found.meta, auth: fromBytes(users.value) };
      this.#recordedVoters = votersOf(found.position);
      this.#state.recover(found.position, whole, leases, attachments);
    }
    this.#state.lessor.trackChanges();
    this.#engine.setCheckpointSource(() => this.#describe());
  }

  /**
   * Throws StorageFailure when the members that were found are not those of the log index that was found: what is at odds
   * here may be so in the records too. Before anything is applied.
   */
  assertConsistent(): void {
    if (this.#recordedVoters === undefined || this.#recordedVoters === votersOf(this.#state.position)) return;
    throw corruptionError("the members and the log index that it names do not belong together");
  }

  /** Something has been applied: it is written down soon. */
  applied(): void {
    this.#engine.flushSoon();
  }

  /** The state as it is now, or later, is durable when it resolves. Rejects with StorageFailure. */
  sync(): Promise<void> {
    return this.#engine.sync();
  }

  /** Gives back what was removed. Writes and reads go on meanwhile. */
  defragment(): Promise<void> {
    return this.#engine.defragment();
  }

  #describe(): EngineCheckpoint {
    assert(!this.#state.isTorn, "half of a command is not to be kept");
    if (this.#state.appliedIndex === 0) return { meta: new Uint8Array(0), changes: [] };
    const changes: SideChange[] = this.#state.lessor.takeChanges().map(({ id, record }) => ({
      name: leaseName(id),
      value: record === undefined ? undefined : encodeLease(record),
    }));
    // There may be 100,000, and the rest is written with every few commands.
    const users = this.#state.authorizer.users.takeChange();
    if (users !== undefined) changes.push({ name: usersName, value: toBytes(users) });
    return { meta: encodeMeta({ ...this.#state.meta(), auth: EMPTY }, this.#state.position), changes };
  }
}

function votersOf({ confState: { voters, learners } }: SnapshotMetadata): string {
  return [voters, learners].map((ids) => ids.map(String).sort().join()).join(";");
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

/** The position as one line of JSON, then the meta data as the first chunk of a snapshot has them. */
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

const unreadable = "what it says of the state cannot be read";

function corruptionError(what: string, cause?: unknown): StorageFailure {
  return new StorageFailure(
    `the database is damaged: ${what}`,
    "The member stops rather than serve it. Remove the member and add it anew, or restore a snapshot.",
    { cause },
  );
}
