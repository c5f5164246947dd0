import assert from "node:assert/strict";
import { UnknownFieldError } from "../../../../src/codec/index.ts";
import { DecodeError } from "../../../../src/lib/errors.ts";
import { decodeCommand } from "../../../../src/server/state/command-codec.ts";
import { decodeMemberChange } from "../../../../src/server/state/member-change.ts";

describe("Decoding a Raft log entry", () => {
  /** An unknown varint field (number 31). */
  const newer = Buffer.from([0xf8, 0x01, 0x01]);

  it("throws UnknownFieldError with the field number for an unknown field, but a different error for malformed bytes", () => {
    for (const decode of [decodeCommand, decodeMemberChange]) {
      assert.throws(
        () => decode(newer),
        (error) =>
          error instanceof UnknownFieldError && / unknown field 31; .*newer version/.test(error.message),
      );
      assert.throws(
        () => decode(Buffer.from([0x08])),
        (error) => error instanceof DecodeError && !(error instanceof UnknownFieldError),
      );
    }
  });
});
