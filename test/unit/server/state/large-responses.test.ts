import assert from "node:assert/strict";
import type { DeleteRangeResponse } from "../../../../src/codec/index.ts";
import type { ByteString } from "../../../../src/lib/bytes.ts";
import { limits } from "../../../../src/lib/limits.ts";
import type { Command, StateMachine } from "../../../../src/server/state/index.ts";
import { createState, digestOf } from "../../../simulation/members/state-member.ts";

const bytes = (text: string): ByteString => text as ByteString;
const VALUE_BYTES = 1_048_576;
/** With one-byte keys, `KEYS` of these values add up to exactly `limits.previousBytesMax`. */
const value = bytes("x".repeat(VALUE_BYTES - 1));
const KEYS = limits.previousBytesMax / VALUE_BYTES;

const deleteAll = (prevKv: boolean): Command => ({
  kind: "deleteRange",
  request: { key: bytes("\0"), rangeEnd: bytes("\0"), prevKv },
});

function createFilled(keys: number): StateMachine {
  const state = createState();
  const rest = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  for (let i = 0; i < keys; i++)
    state.apply({ kind: "put", request: { key: bytes(String.fromCharCode(65 + i)), value, ...rest } });
  return state;
}

describe("A delete with prevKv", () => {
  it("is rejected and deletes nothing if the previous values exceed limits.previousBytesMax, but succeeds without prevKv", async () => {
    const state = createFilled(KEYS + 1);
    const before = await digestOf(state);
    assert.throws(() => state.apply(deleteAll(true)), { code: "responseTooLarge" });
    assert.equal(await digestOf(state), before);
    assert.equal((state.apply(deleteAll(false)) as DeleteRangeResponse).deleted, KEYS + 1);
  });

  it("returns all previous values if they fit within the limit", () => {
    const { prevKvs } = createFilled(KEYS).apply(deleteAll(true)) as DeleteRangeResponse;
    assert.equal(prevKvs.length, KEYS);
  });
});
