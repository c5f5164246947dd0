import { EMPTY } from "../../../src/lib/bytes.ts";
import { type Entry, entryType } from "../../../src/server/raft/index.ts";
import { encodeCommand } from "../../../src/server/state/index.ts";
import type { Random } from "../random.ts";

const BYTES_MAX = 40;

/**
 * Returns a random log entry that no version of MetaStore writes, but that any host with access to a peer
 * port could propose.
 */
export function malformedEntry(random: Random): Pick<Entry, "type" | "data"> {
  const bytes = Uint8Array.from({ length: random.between(1, BYTES_MAX) }, () => random.below(256));
  const id = { proposer: 1n, incarnationId: 1, sequence: 1 };
  const remove = { key: EMPTY, rangeEnd: EMPTY, prevKv: false };
  const command = encodeCommand(id, { kind: "deleteRange", request: remove });
  const grant = encodeCommand(id, { kind: "leaseGrant", id: 0n, ttl: 0, leaseTimeMs: 0 });
  // A membership change decodes successfully even without its context.
  const nodeId = Uint8Array.from({ length: 8 }, () => random.below(256));
  return random.pick([
    { type: entryType.normal, data: bytes },
    { type: entryType.normal, data: command.subarray(0, random.between(1, command.length - 1)) },
    { type: entryType.normal, data: grant },
    { type: entryType.confChange, data: bytes },
    { type: entryType.confChange, data: Uint8Array.of(random.below(4), ...nodeId) },
  ]);
}
