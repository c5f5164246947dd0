/** Encodes the commands of Raft log entries, and inspects entries without decoding them. */

import {
  encodeProposedCommand,
  encoder,
  proposedCommandTags as tags,
  type Writer,
} from "../../codec/index.ts";
import type { Command, CommandId, CommandKind } from "./command.ts";

export {
  decodeProposedCommand as decodeCommand,
  encodeProposedCommand as encodeProposed,
} from "../../codec/index.ts";

/** Encodes a command as the data of a Raft log entry, without the identity of an authenticated user. */
export function encodeCommand(id: CommandId, command: Command): Buffer {
  return encodeProposedCommand({ id, command });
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
    writer.presentInt64(tags.sequence, 0);
    writer.int64(tags.incarnationId, incarnationId);
    writer.bigUint64(tags.proposer, proposer);
  },
);

/** Returns whether a log entry holds a command of the given kind, without decoding the entry. */
export function hasCommandKind(entry: Uint8Array, kind: CommandKind): boolean {
  return kindTagOf(entry) === tags[kind];
}

function kindTagOf(entry: Uint8Array): number | undefined {
  let at = 0;
  while (entry[at] === tags.proposer || entry[at] === tags.incarnationId || entry[at] === tags.sequence) {
    at++;
    while ((entry[at] as number) >= 0x80) at++;
    at++;
  }
  // A tag takes one byte, or two from field 16 on.
  const first = entry[at];
  return first === undefined || first < 0x80 ? first : (first & 0x7f) | ((entry[at + 1] ?? 0) << 7);
}
