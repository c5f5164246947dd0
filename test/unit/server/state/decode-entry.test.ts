import assert from "node:assert/strict";
import * as fc from "fast-check";
import { DecodeError } from "../../../../src/lib/errors.ts";
import { confChangeType, encodeConfChange } from "../../../../src/server/raft/index.ts";
import {
  type Command,
  decodeCommandEntry,
  decodeConfChangeEntry,
  encodeCommand,
  encodePeerUrls,
} from "../../../../src/server/state/index.ts";

const id = { proposer: 2n, incarnationId: 1, sequence: 1 };
const command: Command = { kind: "leaseRevoke", request: { id: 5n } };
const change = { type: confChangeType.addNode, nodeId: 5n, context: encodePeerUrls(["http://a:1"]) };
/** An unknown varint field (number 31), as a newer version might write it. */
const newer = Buffer.from([0xf8, 0x01, 0x01]);

describe("Decoding a log entry", () => {
  it("returns the command or membership change that was encoded", () => {
    assert.deepEqual(decodeCommandEntry(encodeCommand(id, command)), { id, command });
    const found = decodeConfChangeEntry(encodeConfChange(change));
    assert.deepEqual({ ...found, context: Buffer.from(found?.context ?? []) }, change);
  });

  it("throws on a well-formed entry with a field from a newer version", () => {
    assert.throws(
      () => decodeCommandEntry(Buffer.concat([encodeCommand(id, command), newer])),
      /newer version/,
    );
    const context = Buffer.concat([change.context, newer]);
    assert.throws(() => decodeConfChangeEntry(encodeConfChange({ ...change, context })), /newer version/);
  });

  it("returns undefined for a malformed entry", () => {
    const grant = (leaseId: bigint, ttl: number): Buffer =>
      encodeCommand(id, { kind: "leaseGrant", id: leaseId, ttl, leaseTimeMs: -1 });
    assert.notEqual(decodeCommandEntry(grant(1n, 1)), undefined);
    for (const data of [
      grant(0n, 1),
      grant(1n, 0),
      Buffer.alloc(0),
      Buffer.concat([newer, Buffer.from([0x0a, 9])]),
    ]) {
      assert.equal(decodeCommandEntry(data), undefined, data.toString("hex"));
      assert.equal(decodeConfChangeEntry(data), undefined, data.toString("hex"));
    }
  });

  it("never throws on random bytes, except to report that a newer version wrote the entry", async () => {
    const starts = [Buffer.alloc(0), encodeCommand(id, command), encodeConfChange(change), newer];
    await fc.assert(
      fc.property(fc.constantFrom(...starts), fc.uint8Array({ maxLength: 20 }), (start, rest) => {
        for (const read of [decodeCommandEntry, decodeConfChangeEntry]) {
          try {
            read(Buffer.concat([start, rest]));
          } catch (error) {
            assert.ok(error instanceof DecodeError && /newer version/.test(error.message), String(error));
          }
        }
      }),
      { numRuns: 2_000 },
    );
  });
});
