import assert from "node:assert/strict";
import { createRangeRequest } from "../../../../src/codec/index.ts";
import { isRoutine, isUnchanged, overwriteCountOf } from "../../../../src/history/index.ts";
import { EMPTY, fromUtf8 } from "../../../../src/lib/bytes.ts";
import { UsageError } from "../../../../src/lib/errors.ts";
import {
  clusterVersionBaseline,
  clusterVersionKnown,
  encodeStateChunk,
  type StateMachine,
} from "../../../../src/server/state/index.ts";
import { dataDirFormats, dataFormatOf } from "../../../../src/server/storage/index.ts";
import { createState } from "../../../simulation/members/state-member.ts";

async function restored(state: StateMachine): Promise<StateMachine> {
  const snapshot = state.openSnapshot();
  const other = createState();
  const restore = other.beginRestore();
  for await (const chunk of snapshot.chunks) await restore.load(chunk);
  await restore.prepare();
  restore.finish();
  snapshot.close();
  return other;
}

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
    assert.equal((await restored(state)).clusterVersion, clusterVersionKnown);
  });

  it("makes unchanged puts known from version 8 on, and ends the earlier runs, also across snapshots", async () => {
    let state = createState();
    state.apply({ kind: "clusterVersion", version: 7 });
    state.apply({ kind: "commitTime", timeMs: 1_700_000_000_000 });
    const put = async (key: string, value: string) => {
      state = await restored(state);
      const flags = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
      const request = { key: fromUtf8(key), value: fromUtf8(value), ...flags };
      const origin = { authorKind: 2, author: fromUtf8("job"), note: EMPTY };
      state.apply({ kind: "put", request }, true, true, undefined, origin);
      return (await state.store.range(createRangeRequest({ key: request.key }))).kvs[0]!;
    };
    for (const key of ["a", "b"]) {
      for (let count = 0; count < 10; count++) assert.ok(!isUnchanged(await put(key, "same")));
      assert.ok(isRoutine(await put(key, "same")));
    }

    state.apply({ kind: "clusterVersion", version: 8 });
    assert.equal(overwriteCountOf((await put("a", "bad")).streak), 0);
    assert.ok(isUnchanged(await put("b", "same")));
    assert.equal(overwriteCountOf((await put("b", "bad")).streak), 0);
    assert.ok(isUnchanged(await put("b", "bad")));
    assert.equal(overwriteCountOf((await put("b", "worse")).streak), 1);
  });
});
