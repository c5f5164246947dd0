import assert from "node:assert/strict";
import { ChangeFileReader } from "../../../../src/history/change-files/file-reader.ts";
import { mergeFiles, type PageQuery } from "../../../../src/history/change-files/index.ts";
import { EMPTY, fromUtf8 } from "../../../../src/lib/bytes.ts";
import { ChangeReader } from "../../../../src/server/mvcc/change-reader.ts";
import { ChangeLogFixture, engines, frequentSnapshots, OPERATIONS, under } from "./change-log-fixture.ts";

const single = (key: string) => ({ key: fromUtf8(key), rangeEnd: EMPTY });

describe("A query for changes", () => {
  const [{ block }, { records }] = [ChangeFileReader.prototype, ChangeReader.prototype];
  let fixture: ChangeLogFixture;
  /** The number of changes that the last query has decoded from files, and of revisions that it has searched in the store. */
  let readCount = 0;

  const query = (given: Partial<PageQuery>) => {
    readCount = 0;
    return fixture.query(fixture.cluster.leader, given);
  };
  const versionsOf = async (key: string, given: Partial<PageQuery>) =>
    (await query({ skipsRoutine: true, ...given })).changes.flatMap(({ record }) =>
      record.key === key ? record.version : [],
    );
  const save = () => fixture.compact().then(() => fixture.waitForCompaction());
  const merge = () => {
    const { directory } = fixture.cluster.leader.node.changeLog;
    return fixture.cluster.settle(mergeFiles(directory, directory.files, 2, async () => {}));
  };

  before(() => {
    ChangeFileReader.prototype.block = async function (entry, selection) {
      readCount += (await block.call(this, entry, { hasKey: () => true, keysOnly: true })).length;
      return block.call(this, entry, selection);
    };
    ChangeReader.prototype.records = function (from, to, fromSub) {
      readCount += to - from + 1;
      return records.call(this, from, to, fromSub);
    };
  });

  after(() => {
    ChangeFileReader.prototype.block = block;
    ChangeReader.prototype.records = records;
  });

  it("reads a deleted prefix at a cost that follows its pages", async () => {
    fixture = await ChangeLogFixture.start();
    // A large deletion takes many steps, which must fit in the timeout of its request.
    fixture.cluster.stepMs = 1;
    const keys = Array.from({ length: 6_000 }, (_, index) => fromUtf8(`k/${index}`));
    const puts = keys.map((key) => ({ kind: "put", key, value: key.repeat(50), lease: 0n }));
    while (puts.length > 0) await fixture.write(puts.splice(0, 100));
    const { revision } = fixture;
    await fixture.write([{ kind: "delete", ...under("k/") }]);
    await save();
    readCount = 0;
    await fixture.assertPastRange(fixture.cluster.leader, { revision, limit: 200, isCounted: false });
    // A page decodes whole blocks, which have more changes than these pages.
    assert.ok(readCount <= 10 * keys.length, `read ${readCount}`);
  });

  for (const engine of engines) {
    it(`skips the routine writes and the unrelated revisions of the store (${engine})`, async () => {
      fixture = await ChangeLogFixture.start({ engine });
      await fixture.put("config/a", "1");
      await fixture.rewrite(["a/1", "b/2"], 200);
      await fixture.rewrite(["a/1", "config/b"], 1, OPERATIONS[0]);
      for (const isOldestFirst of [false, true]) {
        for (const ranges of [[under("a/")], [single("a/1")], [single("a/1"), single("b/2")]]) {
          const versions = await versionsOf("a/1", { ranges, isOldestFirst, limit: 1 });
          assert.deepEqual((isOldestFirst ? versions : versions.reverse()).slice(10), [11, 200, 201]);
        }
        const ranges = engine === "memory" ? [under("config/")] : [single("config/a"), single("config/b")];
        assert.equal((await query({ ranges, isOldestFirst })).changes.length, 2);
        assert.equal(readCount, 2);
      }
    });

    it(`skips unchanged puts in the store and in files, also in operations (${engine})`, async () => {
      fixture = await ChangeLogFixture.start({ engine });
      for (let round = 0; round < 2; round++) {
        await fixture.rewrite(["a/1"], 1);
        await fixture.repeat(["a/1"], 200);
      }
      for (const isSaved of [false, true]) {
        if (isSaved) await save().then(merge);
        for (const isOldestFirst of [false, true]) {
          const versions = await versionsOf("a/1", { ranges: [single("a/1")], isOldestFirst });
          assert.deepEqual(isOldestFirst ? versions : versions.reverse(), [1, 202]);
          assert.ok(readCount <= 2, `read ${readCount}`);
        }
      }
      await fixture.assertComplete(fixture.cluster.leader);
    });

    it(`agrees with the model about runs with unchanged puts, across restarts and compactions (${engine})`, async () => {
      fixture = await ChangeLogFixture.start({ engine, settings: frequentSnapshots });
      const { random } = fixture;
      const keys = ["a/1", "b/2", "c/3"];
      for (let round = 1; round <= 90; round++) {
        await fixture.rewrite(keys, 1);
        await fixture.repeat(keys.slice(random.between(0, 2)), random.pick([0, 1, 2, 6]));
        if (round % 25 === 0) await fixture.writeRandomly(4);
        if (round % 20 === 0) await fixture.restart(1n, "clean");
        if (round % 35 === 0) await save();
        for (let i = 0; round % 30 === 0 && i < 60; i++)
          assert.deepEqual(await fixture.checkedGaps(fixture.cluster.leader, fixture.randomQuery()), []);
        if (round !== 24) continue;
        for (const isOldestFirst of [false, true])
          assert.equal((await versionsOf("c/3", { ranges: [single("c/3")], isOldestFirst })).length, 12);
      }
      await fixture.assertComplete(fixture.cluster.leader);
    });

    it(`agrees with the model about busy keys, in the store and in files (${engine})`, async () => {
      fixture = await ChangeLogFixture.start({ engine });
      for (let round = 0; round < 8; round++) {
        await fixture.writeRandomly(4);
        await fixture.rewrite(["a/1", "b/2", "c/3"], 25);
      }
      for (const revision of [0, 80, 170]) {
        if (revision > 0) await fixture.compact(revision).then(() => fixture.waitForCompaction());
        for (let i = 0; i < 60; i++)
          assert.deepEqual(await fixture.checkedGaps(fixture.cluster.leader, fixture.randomQuery()), []);
      }
    });
  }

  it("reads only the ends of the runs of many busy keys from files, also after a merge", async () => {
    fixture = await ChangeLogFixture.start();
    const keys = Array.from({ length: 100 }, (_, index) => `busy/${index}`);
    for (let file = 0; file < 3; file++) await fixture.rewrite(keys, 30).then(save);
    const versions = async (to = fixture.revision) =>
      (await versionsOf("busy/7", { to, limit: 5_000 })).slice(0, -10);
    assert.deepEqual(await versions(), [90, 11]);
    assert.equal(readCount, 14 * keys.length);
    await merge();
    assert.deepEqual(await versions(), [90, 11]);
    assert.equal(readCount, 12 * keys.length);
    assert.equal((await versions(fixture.revision - 5))[0], 85);
  });

  it("reads no file that lacks its operation or its keys, and reports the operation's other keys", async () => {
    fixture = await ChangeLogFixture.start();
    const [operation] = OPERATIONS;
    await fixture.rewrite(["b/1", "c/1"], 1, operation).then(save);
    await fixture.rewrite(["a/1", "z/1"], 5).then(save);
    assert.equal((await query({ operation })).hasOtherKeys, false);
    assert.equal(readCount, 2);
    assert.equal((await query({ operation, ranges: [under("a/")] })).hasOtherKeys, true);
    await query({ ranges: [single("b/1")] });
    assert.equal(readCount, 2);
  });

  it("reports an excluded prefix only for the revisions and operations that lost changes to it", async () => {
    fixture = await ChangeLogFixture.start({ changeLog: { excluded: ["beat/", "unused/"].map(fromUtf8) } });
    const [whole, partial] = OPERATIONS;
    for (const [keys, operation] of [
      [["a"], whole],
      [["a", "beat/2"], partial],
      [["b"], whole],
    ] as const) {
      await fixture.rewrite(["beat/1"], 2);
      await fixture.rewrite(keys, 1, operation).then(save);
    }
    for (const isMerged of [false, true]) {
      if (isMerged) await merge();
      for (const given of [{ operation: whole }, { from: 4, to: 4 }])
        assert.deepEqual((await query(given)).excluded, []);
      for (const given of [{}, { operation: partial }, { from: 7, to: 7 }, { from: 3, to: 3 }])
        assert.deepEqual((await query(given)).excluded, ["beat/"]);
      assert.equal((await query({ operation: partial, ranges: [single("a")] })).hasOtherKeys, true);
    }
  });
});
