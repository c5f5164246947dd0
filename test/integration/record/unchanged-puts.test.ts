import assert from "node:assert/strict";
import { join } from "node:path";
import { PastStore } from "../../../src/cli/past/index.ts";
import { allKeys, connect, type MetaStoreClient, op } from "../../../src/client/index.ts";
import { type Change, isRoutine, isUnchanged, runIdOf } from "../../../src/history/index.ts";
import type { ChangeQuery } from "../../../src/lib/api/change-query.ts";
import { findProgram, ServerProcess } from "../../support/harness/index.ts";
import { RecorderProcess } from "../../support/harness/recorder-process.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, metastore, temporaryFolder } from "../support/cli-process.ts";

const ROUNDS = 60;
const BAD_ROUND = 40;

for (const source of ["etcd", "a recorder"])
  describe(`The streaks from ${source}`, function () {
    this.timeout(180_000);
    let etcd: ServerProcess;
    let client: MetaStoreClient;
    let recorder: RecorderProcess | undefined;
    let store: PastStore;
    let flags: string[];
    let to: number;

    async function read(query: Partial<ChangeQuery> = {}): Promise<Change[]> {
      const pages = await Array.fromAsync(
        store.changePages({ ranges: [allKeys], from: 1, to, keysOnly: true, ...query }),
      );
      return pages.flatMap(({ changes }) => changes).sort((left, right) => left.revision - right.revision);
    }
    const changesOf = async (key: string) => (await read()).filter((change) => change.key === key);
    const versionsOf = (changes: Change[]) => changes.map(({ after }) => after?.version);

    before(async function () {
      skipIf(this, findProgram("etcd") === undefined && "etcd is not on the PATH");
      const folder = temporaryFolder();
      const path = join(folder, "changes");
      etcd = await ServerProcess.start({ kind: "etcd", folder, flags: ["--unsafe-no-fsync"] });
      client = connect({ endpoints: etcd.endpoint, timeoutMs: 60_000 });
      flags = ["--endpoints", etcd.endpoint];
      if (source === "a recorder") recorder = await RecorderProcess.start(path, flags, await buildCli());
      await recorder?.caughtUp();
      for (let round = 1; round <= ROUNDS; round++) {
        await client.put("constant", round === BAD_ROUND ? "bad" : "good");
        await client.put("counter", `${round}`);
        await client.put("slow", `${round >> 1}`);
        await client.put("flag", `${round % 2}`);
        const setting = op.put("job/setting", round < BAD_ROUND ? "good" : "bad");
        to = (await client.txn({ then: [op.put("job/round", `${round}`), setting] })).header.revision;
      }
      await recorder?.caughtUp();
      store = await PastStore.open({ client, changesPath: recorder && path });
      if (recorder) flags = [...flags, "--changes", path];
    });

    after(async () => {
      client?.destroy();
      await recorder?.program.kill();
      await etcd?.kill();
      cleanUp();
    });

    it("mark unchanged puts in a query without values, and let a query skip them", async () => {
      const real = (await changesOf("constant")).filter((change) => !isUnchanged(change));
      assert.deepEqual(versionsOf(real), [1, BAD_ROUND, BAD_ROUND + 1]);
      assert.deepEqual(real.filter(isRoutine), []);
      assert.deepEqual((await read({ skipsRoutine: true })).filter(isUnchanged), []);
    });

    it("make one busy run of a key that keeps changing, also with unchanged puts between", async () => {
      for (const key of ["counter", "slow"]) {
        const real = (await changesOf(key)).filter((change) => !isUnchanged(change));
        assert.equal(new Set(real.map(runIdOf)).size, 1, key);
        assert.ok(real.slice(20).every(isRoutine), key);
      }
    });

    it("make no change of a transaction routine that also changes a constant key", async () => {
      const rounds = (await changesOf("job/round")).slice(BAD_ROUND - 2);
      assert.deepEqual([rounds[0]!, rounds[1]!, rounds.at(-1)!].map(isRoutine), [true, false, true]);
    });

    it("do not depend on where a read starts", async () => {
      const all = await read({ isOldestFirst: true });
      for (let from = 2; from <= to; from += 37) {
        const expected = all.filter(({ revision }) => revision >= from);
        assert.deepEqual(await read({ from }), expected);
        assert.deepEqual(
          await read({ from, to: from }),
          expected.filter(({ revision }) => revision === from),
        );
      }
    });

    it("are shown by history", async () => {
      const { stdout } = await metastore(["history", "job/setting", ...flags]);
      const marks = `${stdout}`
        .trimEnd()
        .split("\n")
        .reverse()
        .map((line) => line.split("\t")[6]);
      assert.deepEqual(
        marks,
        marks.map((_, index) => (index === 0 || index === BAD_ROUND - 1 ? undefined : "unchanged")),
      );
      assert.equal(marks.length, ROUNDS);
    });

    if (source === "etcd") {
      it("never make a flag busy", async () =>
        assert.deepEqual((await changesOf("flag")).filter(isRoutine), []));

      it("keep the puts after a compaction in their run", async () => {
        await client.kv.compact(to - 5 * 15, { physical: true });
        const changes = await changesOf("counter");
        assert.equal(new Set(changes.map(runIdOf)).size, 1);
        assert.deepEqual([changes[0]!, changes.at(-1)!].map(isRoutine), [false, true]);
      });
    }
  });
