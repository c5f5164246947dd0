import assert from "node:assert/strict";
import { assertReadable, headerAt } from "../../../../src/server/mvcc/revision.ts";
import { codeOf } from "./store-fixture.ts";

describe("revisions", () => {
  it("are readable from the compact revision to the current revision, inclusive", () => {
    const codes = [3, 4, 7, 8].map((revision) =>
      codeOf(() => assertReadable(revision, { currentRevision: 7, compactRevision: 4 })),
    );
    assert.deepEqual(codes, ["compacted", "none", "none", "futureRevision"]);
  });

  it("are the only field that headerAt() sets in a response header", () => {
    assert.deepEqual(headerAt(5), { clusterId: 0n, memberId: 0n, revision: 5, raftTerm: 0 });
  });
});
