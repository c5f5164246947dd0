/**
 * Encodes and decodes the commands in Raft log entries. The format is the `Command` message in
 * `proto/metastore.proto`.
 */

import {
  encoder,
  Reader,
  readAlarmRequest,
  readCompactionRequest,
  readDeleteRangeRequest,
  readLeaseId,
  readPutRequest,
  readTxnRequest,
  type Writer,
  writeAlarmRequest,
  writeCompactionRequest,
  writeDeleteRangeRequest,
  writeLeaseId,
  writePutRequest,
  writeTxnRequest,
} from "../../codec/index.ts";
import { DecodeError } from "../../lib/errors.ts";
import { type Caller, memberItself, readAuthChange, writeAuthChange } from "../auth/index.ts";
import type { Command } from "./command.ts";
import { UnknownFieldError } from "./unknown-field.ts";

/**
 * Uniquely identifies a command in the Raft log. It is used to find the waiting caller and to detect
 * duplicates. It consists of the proposing member's id, a number that changes whenever that member restarts,
 * and a sequence number. The last two are non-negative safe integers.
 */
export interface CommandId {
  readonly proposer: bigint;
  readonly incarnationId: number;
  readonly sequence: number;
}

/** The contents of one log entry. */
export interface ProposedCommand {
  readonly id: CommandId;
  readonly command: Command;
  /**
   * The user on whose behalf the command runs. Undefined if the client sent no credentials, or if
   * authentication was disabled on the proposer.
   */
  readonly caller?: Caller | undefined;
}

const PROPOSER_TAG = 0x08;
const INCARNATION_TAG = 0x10;
const SEQUENCE_TAG = 0x18;
const MEMBER_ATTRIBUTES_TAG = 0x6a;

type CommandOf<K extends Command["kind"]> = Extract<Command, { kind: K }>;
type FixedLease = CommandOf<"leaseTick">["fixed"][number];

/** Encodes a command with its id and caller as the data of a log entry. */
export const encodeProposed = encoder((writer: Writer, { id, command, caller }: ProposedCommand) => {
  writer.message(0x82, caller, writeCaller);
  writeCommand(writer, command);
  writer.int64(SEQUENCE_TAG, id.sequence);
  writer.int64(INCARNATION_TAG, id.incarnationId);
  writer.bigUint64(PROPOSER_TAG, id.proposer);
});

/** Encodes a command as the data of a Raft log entry, without the identity of an authenticated user. */
export function encodeCommand(id: CommandId, command: Command): Buffer {
  return encodeProposed({ id, command });
}

/**
 * Returns a function that recognizes the Raft log entries that a given member process proposed, without fully
 * decoding them. For such an entry the function returns the proposal's sequence number, and for any other
 * entry 0.
 */
export function sequenceReader(incarnation: Omit<CommandId, "sequence">): (entry: Uint8Array) => number {
  const prefix = encodeIncarnationPrefix(incarnation).subarray(0, -1);
  return (entry) => {
    if (entry.length < prefix.length) return 0;
    for (let i = 0; i < prefix.length; i++) if (entry[i] !== prefix[i]) return 0;
    let sequence = 0;
    let unit = 1;
    for (let i = prefix.length; i < entry.length; i++) {
      const byte = entry[i] as number;
      sequence += (byte & 0x7f) * unit;
      if (byte < 0x80) return sequence;
      unit *= 128;
    }
    return 0;
  };
}

/**
 * Encodes the bytes with which every command from one member process begins: the member id, a number that
 * identifies the process, and the sequence number field, here set to 0.
 */
const encodeIncarnationPrefix = encoder(
  (writer: Writer, { proposer, incarnationId }: Omit<CommandId, "sequence">) => {
    writer.presentInt64(SEQUENCE_TAG, 0);
    writer.int64(INCARNATION_TAG, incarnationId);
    writer.bigUint64(PROPOSER_TAG, proposer);
  },
);

/** Returns whether a log entry holds a command of the given kind, without decoding the entry. */
export function hasCommandKind(entry: Uint8Array, kind: "memberAttributes" | "leaseRevoke"): boolean {
  return kindTagOf(entry) === (kind === "leaseRevoke" ? 0x4a : MEMBER_ATTRIBUTES_TAG);
}

function kindTagOf(entry: Uint8Array): number | undefined {
  let at = 0;
  while (entry[at] === PROPOSER_TAG || entry[at] === INCARNATION_TAG || entry[at] === SEQUENCE_TAG) {
    at++;
    while ((entry[at] as number) >= 0x80) at++;
    at++;
  }
  return entry[at];
}

function writeCommand(writer: Writer, command: Command): void {
  switch (command.kind) {
    case "put":
      writer.message(0x22, command.request, writePutRequest);
      break;
    case "deleteRange":
      writer.message(0x2a, command.request, writeDeleteRangeRequest);
      break;
    case "txn":
      writer.message(0x32, command.request, writeTxnRequest);
      break;
    case "compaction":
      writer.message(0x3a, command.request, writeCompactionRequest);
      break;
    case "leaseGrant":
      writer.message(0x42, command, writeLeaseGrant);
      break;
    case "leaseRevoke":
      writer.message(0x4a, command.request, writeLeaseId);
      break;
    case "leaseTick":
      writer.message(0x52, command, writeLeaseTick);
      break;
    case "leaseFloat":
      writer.message(0x5a, command, writeLeaseFloat);
      break;
    case "alarm":
      writer.message(0x62, command.request, writeAlarmRequest);
      break;
    case "memberAttributes":
      writer.message(MEMBER_ATTRIBUTES_TAG, command, writeMemberAttributes);
      break;
    case "clusterVersion":
      writer.message(0x72, command, writeClusterVersion);
      break;
    case "auth":
      writer.message(0x7a, command.change, writeAuthChange);
      break;
    case "commitTime":
      writer.message(0x8a, command, writeCommitTime);
      break;
  }
}

/**
 * Decodes the command in a Raft log entry.
 * @throws DecodeError if the data is malformed or has an unknown field. Ignoring such a field could make this
 *   member diverge from newer members. Unknown fields inside an embedded etcd request are allowed.
 */
export function decodeCommand(bytes: Uint8Array): ProposedCommand {
  const reader = new Reader(bytes);
  let proposer = 0n;
  let incarnationId = 0;
  let sequence = 0;
  let command: Command | undefined;
  let caller: Caller | undefined;
  while (reader.hasMore) {
    const tag = reader.tag();
    switch (tag) {
      case PROPOSER_TAG:
        proposer = reader.bigUint64();
        break;
      case INCARNATION_TAG:
        incarnationId = reader.uint64();
        break;
      case SEQUENCE_TAG:
        sequence = reader.uint64();
        break;
      case 0x22:
        command = { kind: "put", request: reader.message(readPutRequest) };
        break;
      case 0x2a:
        command = { kind: "deleteRange", request: reader.message(readDeleteRangeRequest) };
        break;
      case 0x32:
        command = { kind: "txn", request: reader.message(readTxnRequest) };
        break;
      case 0x3a:
        command = { kind: "compaction", request: reader.message(readCompactionRequest) };
        break;
      case 0x42:
        command = reader.message(readLeaseGrant);
        break;
      case 0x4a:
        command = { kind: "leaseRevoke", request: reader.message(readLeaseId) };
        break;
      case 0x52:
        command = reader.message(readLeaseTick);
        break;
      case 0x5a:
        command = reader.message(readLeaseFloat);
        break;
      case 0x62:
        command = { kind: "alarm", request: reader.message(readAlarmRequest) };
        break;
      case MEMBER_ATTRIBUTES_TAG:
        command = reader.message(readMemberAttributes);
        break;
      case 0x72:
        command = reader.message(readClusterVersion);
        break;
      case 0x7a:
        command = { kind: "auth", change: reader.message((inner) => readAuthChange(inner, unknownChange)) };
        break;
      case 0x82:
        caller = reader.message(readCaller);
        break;
      case 0x8a:
        command = reader.message(readCommitTime);
        break;
      default:
        throw new UnknownFieldError("a command", tag);
    }
  }
  if (command === undefined)
    throw new DecodeError("the command in a Raft log entry is not of any known kind");
  const id = { proposer, incarnationId, sequence };
  return caller === undefined ? { id, command } : { id, command, caller };
}

function writeCaller(writer: Writer, caller: Caller): void {
  writer.int64(0x10, caller.checkedAt);
  writer.text(0x0a, caller.user);
}

function readCaller(reader: Reader): Caller {
  let { user, checkedAt } = memberItself;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x0a) user = reader.text();
    else if (tag === 0x10) checkedAt = reader.uint64();
    else throw new UnknownFieldError("a caller", tag);
  }
  return { user, checkedAt };
}

function unknownChange(tag: number): never {
  throw new UnknownFieldError("an auth change", tag);
}

function writeLeaseGrant(writer: Writer, command: CommandOf<"leaseGrant">): void {
  writer.int64(0x18, command.leaseTimeMs);
  writer.int64(0x10, command.ttl);
  writer.bigInt64(0x08, command.id);
}

function readLeaseGrant(reader: Reader): CommandOf<"leaseGrant"> {
  let id = 0n;
  let ttl = 0;
  let leaseTimeMs = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08) id = reader.bigInt64();
    else if (tag === 0x10) ttl = reader.int64();
    else if (tag === 0x18) leaseTimeMs = reader.int64();
    else throw new UnknownFieldError("a lease grant", tag);
  }
  return { kind: "leaseGrant", id, ttl, leaseTimeMs };
}

function writeLeaseTick(writer: Writer, command: CommandOf<"leaseTick">): void {
  writer.messages(0x12, command.fixed, writeFixedLease);
  writer.int64(0x08, command.leaseTimeMs);
}

function readLeaseTick(reader: Reader): CommandOf<"leaseTick"> {
  let leaseTimeMs = 0;
  const fixed: FixedLease[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08) leaseTimeMs = reader.int64();
    else if (tag === 0x12) fixed.push(reader.message(readFixedLease));
    else throw new UnknownFieldError("a lease tick", tag);
  }
  return { kind: "leaseTick", leaseTimeMs, fixed };
}

function writeFixedLease(writer: Writer, lease: FixedLease): void {
  writer.int64(0x10, lease.deadlineMs);
  writer.bigInt64(0x08, lease.id);
}

function readFixedLease(reader: Reader): FixedLease {
  let id = 0n;
  let deadlineMs = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08) id = reader.bigInt64();
    else if (tag === 0x10) deadlineMs = reader.int64();
    else throw new UnknownFieldError("a fixed lease", tag);
  }
  return { id, deadlineMs };
}

function writeLeaseFloat(writer: Writer, command: CommandOf<"leaseFloat">): void {
  writer.packedBigInt64(0x0a, command.ids);
}

function readLeaseFloat(reader: Reader): CommandOf<"leaseFloat"> {
  const ids: bigint[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x0a) reader.packed(ids, readInt64);
    else if (tag === 0x08) ids.push(readInt64(reader));
    else throw new UnknownFieldError("a lease float", tag);
  }
  return { kind: "leaseFloat", ids };
}

function readInt64(reader: Reader): bigint {
  return reader.bigInt64();
}

function writeMemberAttributes(writer: Writer, command: CommandOf<"memberAttributes">): void {
  writer.texts(0x1a, command.clientUrls);
  writer.text(0x12, command.name);
  writer.bigUint64(0x08, command.memberId);
}

function readMemberAttributes(reader: Reader): CommandOf<"memberAttributes"> {
  let memberId = 0n;
  let name = "";
  const clientUrls: string[] = [];
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08) memberId = reader.bigUint64();
    else if (tag === 0x12) name = reader.text();
    else if (tag === 0x1a) clientUrls.push(reader.text());
    else throw new UnknownFieldError("a member's attributes", tag);
  }
  return { kind: "memberAttributes", memberId, name, clientUrls };
}

function writeClusterVersion(writer: Writer, command: CommandOf<"clusterVersion">): void {
  writer.int64(0x08, command.version);
}

function readClusterVersion(reader: Reader): CommandOf<"clusterVersion"> {
  let version = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08) version = reader.uint64();
    else throw new UnknownFieldError("a cluster version", tag);
  }
  return { kind: "clusterVersion", version };
}

function writeCommitTime(writer: Writer, command: CommandOf<"commitTime">): void {
  writer.int64(0x08, command.timeMs);
}

function readCommitTime(reader: Reader): CommandOf<"commitTime"> {
  let timeMs = 0;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08) timeMs = reader.uint64();
    else throw new UnknownFieldError("a commit time", tag);
  }
  return { kind: "commitTime", timeMs };
}
