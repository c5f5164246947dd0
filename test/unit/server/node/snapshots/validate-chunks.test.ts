import assert from "node:assert/strict";
import * as fc from "fast-check";
import { EMPTY, fromUtf8 } from "../../../../../src/lib/bytes.ts";
import { DecodeError } from "../../../../../src/lib/errors.ts";
import { validateChunks } from "../../../../../src/server/node/snapshots/validate-chunks.ts";
import { encodeStateChunk, type StateChunk } from "../../../../../src/server/state/index.ts";
import { createState } from "../../../../simulation/members/state-member.ts";

const revision = fc.nat({ max: 4 });
const meta = fc.record({
  currentRevision: fc.integer({ min: 1, max: 4 }),
  compactRevision: fc.integer({ min: -1, max: 4 }),
  finishedCompactRevision: fc.integer({ min: -1, max: 4 }),
  leaseTimeMs: revision,
  alarms: fc.constant([]),
  members: fc.constant([]),
  removed: fc.constant([]),
  clusterVersion: fc.nat({ max: 2 }),
  appliedSequences: fc.constant([]),
  keyErasures: fc.constant([]),
  clusterFingerprint: fc.constant(""),
  auth: fc.constant(EMPTY),
  pendingVoters: fc.constant([]),
});
const record = fc.record({
  key: fc.constantFrom("a", "b").map((key) => fromUtf8(key)),
  modRevision: revision,
  createRevision: revision,
  version: revision,
  sub: revision,
  value: fc.constant(fromUtf8("v")),
  lease: fc.bigInt({ min: 0n, max: 2n }),
  tombstone: fc.boolean(),
});
const chunk: fc.Arbitrary<StateChunk> = fc.record({
  meta: fc.option(meta, { nil: undefined }),
  leases: fc.array(
    fc.record({
      id: fc.bigInt({ min: 0n, max: 2n }),
      ttlSeconds: revision,
      deadlineMs: fc.option(revision, { nil: undefined }),
    }),
    { maxLength: 2 },
  ),
  records: fc.array(record, { maxLength: 2 }),
});

async function* stream(chunks: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* chunks;
}

async function checked(chunks: readonly Uint8Array[]): Promise<Uint8Array[] | undefined> {
  const passed: Uint8Array[] = [];
  try {
    for await (const each of validateChunks(stream(chunks))) passed.push(each);
    return passed;
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

describe("Validation of a snapshot's chunks", () => {
  it("accepts a snapshot only if it can be restored, and leaves the chunks unchanged", async () => {
    let taken = 0;
    await fc.assert(
      fc.property(fc.array(chunk, { maxLength: 3 }), async (each) => {
        const chunks = each.map((one) => encodeStateChunk(one));
        const passed = await checked(chunks);
        if (passed === undefined) return;
        taken++;
        assert.deepEqual(passed, chunks);
        const restore = createState().beginRestore();
        for (const one of passed) await restore.load(one);
        await restore.prepare();
        restore.finish({ index: 9, term: 2 });
      }),
      { numRuns: 2_000 },
    );
    assert.ok(taken > 20, `only ${taken} snapshots were accepted`);
  });
});
