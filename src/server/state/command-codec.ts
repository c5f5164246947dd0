/**
 * Encodes and decodes the commands in Raft log entries. The format is the `Command` message in
 * `proto/metastore.proto`. The table of commands supplies the field of each kind.
 */

import { encoder, Reader, type Writer } from "../../codec/index.ts";
import { DecodeError } from "../../lib/errors.ts";
import { type Caller, memberItself } from "../auth/index.ts";
import type { Command, CommandId, CommandKind } from "./command.ts";
import { commandTable, specOf } from "./commands/command-table.ts";
import { UnknownFieldError } from "./unknown-field.ts";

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
const CALLER_TAG = 0x82;

const readersByTag = new Map<number, (reader: Reader) => Command>(
  Object.values(commandTable).map(({ tag, read }) => [tag, read]),
);

/** Encodes a command with its id and caller as the data of a log entry. */
export const encodeProposed = encoder((writer: Writer, { id, command, caller }: ProposedCommand) => {
  const { tag, write } = specOf(command);
  writer.message(CALLER_TAG, caller, writeCaller);
  writer.message(tag, command, write);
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
export function hasCommandKind(entry: Uint8Array, kind: CommandKind): boolean {
  return kindTagOf(entry) === commandTable[kind].tag;
}

function kindTagOf(entry: Uint8Array): number | undefined {
  let at = 0;
  while (entry[at] === PROPOSER_TAG || entry[at] === INCARNATION_TAG || entry[at] === SEQUENCE_TAG) {
    at++;
    while ((entry[at] as number) >= 0x80) at++;
    at++;
  }
  // A tag takes one byte, or two from field 16 on.
  const first = entry[at];
  return first === undefined || first < 0x80 ? first : (first & 0x7f) | ((entry[at + 1] ?? 0) << 7);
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
      case CALLER_TAG:
        caller = reader.message(readCaller);
        break;
      default: {
        const read = readersByTag.get(tag);
        if (read === undefined) throw new UnknownFieldError("a command", tag);
        command = reader.message(read);
      }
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
