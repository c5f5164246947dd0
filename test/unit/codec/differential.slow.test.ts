import assert from "node:assert/strict";
import * as fc from "fast-check";
import { codecsUnderTest } from "./codecs-under-test.ts";
import { arbitraryMessage, toWire } from "./message-model.ts";
import { referenceCodec } from "./reference.ts";

/** Number of random messages per codec. Set METASTORE_CODEC_RUNS for a longer run. */
const numRuns = Number(process.env["METASTORE_CODEC_RUNS"] ?? 100);

describe("The codecs compared with proto-loader", () => {
  for (const [name, codec] of Object.entries(codecsUnderTest)) {
    it(`produce the same bytes and decode the same values for ${name}`, async () => {
      const reference = referenceCodec(name);
      await fc.assert(
        fc.property(arbitraryMessage(name), (message) => {
          const ours = codec.encode(message);
          const theirs = reference.encode(toWire(name, message, true));
          assert.deepEqual(reference.decode(ours), toWire(name, message, false));
          assert.deepEqual(codec.decode(theirs), message);
          assert.ok(ours.equals(theirs), `${ours.toString("hex")} is not ${theirs.toString("hex")}`);
        }),
        { numRuns },
      );
    });
  }
});
