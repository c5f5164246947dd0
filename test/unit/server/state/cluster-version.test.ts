import assert from "node:assert/strict";
import { UsageError } from "../../../../src/lib/errors.ts";
import {
  clusterVersionBaseline,
  clusterVersionKnown,
  encodeStateChunk,
} from "../../../../src/server/state/index.ts";
import { dataDirFormats, dataFormatOf } from "../../../../src/server/storage/index.ts";
import { createState } from "../../../simulation/members/state-member.ts";

describe("The cluster version", () => {
  it("starts at the oldest supported version and never decreases", () => {
    const state = createState();
    assert.equal(state.clusterVersion, clusterVersionBaseline);
    state.apply({ kind: "clusterVersion", version: clusterVersionKnown });
    state.apply({ kind: "clusterVersion", version: 0 });
    assert.equal(state.clusterVersion, clusterVersionKnown);
  });

  it("is rejected in a log entry, database or snapshot if it is newer than this release supports", async () => {
    const isVersionError = (error: unknown): boolean =>
      error instanceof UsageError &&
      /later than 3\.7\.0, and this MetaStore build supports only versions up to 3\.7\.0/.test(error.message);
    const version = clusterVersionKnown + 1;
    assert.throws(() => createState().apply({ kind: "clusterVersion", version }), isVersionError);
    const meta = { ...createState().meta(), clusterVersion: version };
    assert.throws(() => createState().recover(createState().position, meta, [], []), isVersionError);
    const chunk = encodeStateChunk({ meta, leases: [], records: [] });
    assert.throws(() => createState().beginRestore().load(chunk), isVersionError);
  });

  it("determines the data directory format: the oldest version uses the oldest format, and the newest uses the newest", () => {
    assert.deepEqual(
      { first: dataFormatOf(clusterVersionBaseline), last: dataFormatOf(clusterVersionKnown) },
      dataDirFormats,
    );
  });

  it("is preserved when a member's state is restored from a Raft snapshot", async () => {
    const state = createState();
    state.apply({ kind: "clusterVersion", version: clusterVersionKnown });
    const snapshot = state.openSnapshot();
    const other = createState();
    const restore = other.beginRestore();
    for await (const chunk of snapshot.chunks) await restore.load(chunk);
    await restore.prepare();
    restore.finish();
    snapshot.close();
    assert.equal(other.clusterVersion, clusterVersionKnown);
  });
});
