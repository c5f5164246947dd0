import assert from "node:assert/strict";
import { DamagedValueError, readFields } from "../../../src/kubernetes/wire.ts";
import type { ByteString } from "../../../src/lib/bytes.ts";

describe("readFields", () => {
  it("reads fields of a fixed size", () => {
    const values = readFields("\x09abcdefgh\x15ijkl" as ByteString).map(({ value }) => value);
    assert.deepEqual(values, ["abcdefgh", "ijkl"]);
  });

  it("rejects a negative length, an endless number, a group and field 0", () => {
    for (const bytes of [`\x0a${"\xff".repeat(9)}\x01`, `\x08${"\x80".repeat(99)}\x01`, "\x0b", "\0\0"])
      assert.throws(() => readFields(bytes as ByteString), DamagedValueError);
  });
});
