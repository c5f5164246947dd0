import assert from "node:assert/strict";
import { ReusableChunks } from "../../../../../src/server/node/snapshots/reusable-chunks.ts";

const chunksOf = (text: string): Buffer[] => [...text].map((letter) => Buffer.from(letter));

/**
 * Merges two snapshots in which each letter is one chunk: lower case for the new snapshot, upper case for the
 * previous one. The numbers say how many chunks precede the records.
 */
async function continued(later: string, headChunks: number, earlier: string, earlierHeads: number) {
  async function* read(): AsyncGenerator<Uint8Array> {
    yield* chunksOf(earlier);
  }
  const records = new ReusableChunks(async () => ({ chunks: read() }), earlierHeads);
  let found = "";
  for await (const chunk of records.continuedBy(chunksOf(later), headChunks)) found += chunk.toString();
  return found;
}

describe("ReusableChunks (copies data from the previous snapshot into a new one)", () => {
  it("inserts the previous snapshot's keys between the new snapshot's metadata and its new keys", async () => {
    assert.equal(await continued("abxy", 2, "HIJKLM", 3), "abKLMxy");
    assert.equal(await continued("abxy", 1, "H", 1), "abxy");
  });

  it("ends a snapshot with the previous snapshot's key records if there are no new ones", async () => {
    assert.equal(await continued("ab", 2, "HKL", 1), "abKL");
  });

  it("stores and rethrows the error if the previous snapshot cannot be opened or read", async () => {
    const gone = new Error("gone");
    async function* broken(): AsyncGenerator<Uint8Array> {
      yield* chunksOf("HK");
      throw gone;
    }
    for (const open of [() => Promise.reject(gone), async () => ({ chunks: broken() })]) {
      const records = new ReusableChunks(open, 1);
      const passed: string[] = [];
      const all = async (): Promise<void> => {
        for await (const chunk of records.continuedBy(chunksOf("ax"), 1)) passed.push(chunk.toString());
      };
      assert.equal(records.failure, undefined);
      await assert.rejects(all(), gone);
      assert.equal(records.failure, gone);
      assert.equal(passed.includes("x"), false);
    }
  });
});
