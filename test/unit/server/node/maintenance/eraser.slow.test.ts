import assert from "node:assert/strict";
import { join } from "node:path";
import type { Fs } from "../../../../../src/lib/fs/fs.ts";
import type { ScriptedMember } from "../../../../simulation/members/scripted-cluster.ts";
import { ChangeLogFixture, engines, SEED } from "../../change-log/change-log-fixture.ts";

const SECRET = "hunter2";

/** Returns the segments and snapshots that have the secret. */
async function filesWithSecret({ fs }: ScriptedMember): Promise<string[]> {
  const paths: string[] = [];
  for (const folder of ["/data/member/wal", "/data/member/snap"])
    paths.push(...(await fs.readDirectory(folder)).map((name) => join(folder, name)));
  return paths.filter((path) => Buffer.from(fs.contentOf(path)).includes(SECRET));
}

function erase({ cluster }: ChangeLogFixture, { node }: ScriptedMember): Promise<void> {
  return cluster.settle(node.eraser.erase(cluster.leader.node.state.erasureCount));
}

/** Writes the secret to the log and to a snapshot, and overwrites it. */
async function leakSecret(fixture: ChangeLogFixture): Promise<void> {
  await fixture.put("password", SECRET);
  await fixture.forget(fixture.revision);
  for (const member of fixture.running) await erase(fixture, member);
  await fixture.put("password", SECRET);
  await fixture.put("password", "rotated");
}

/** Makes the changes to a member's files throw or hang, as `intercept` decides. */
function intercepted(fs: Fs, intercept: (method: string, args: unknown[]) => Promise<never> | undefined): Fs {
  return new Proxy(fs, {
    get(target, method: string) {
      const value = Reflect.get(target, method);
      if (typeof value !== "function") return value;
      return (...args: unknown[]) => intercept(method, args) ?? value.apply(target, args);
    },
  });
}

describe(`Eraser (METASTORE_SEED=${SEED})`, function () {
  this.timeout(240_000);

  for (const engine of engines) {
    it(`completes an erasure after a power failure at any of its file operations, and keeps later writes (${engine})`, async () => {
      for (let step = 0; ; step++) {
        let stepsLeft = Number.POSITIVE_INFINITY;
        const fixture = await ChangeLogFixture.start({
          engine,
          fs: (fs) => intercepted(fs, () => (stepsLeft-- <= 0 ? new Promise(() => {}) : undefined)),
        });
        const { cluster } = fixture;
        await leakSecret(fixture);
        const { revision } = fixture;
        await fixture.forget(revision);
        await fixture.writeRandomly(3);
        assert.notDeepEqual(await filesWithSecret(cluster.leader), []);
        stepsLeft = step;
        let isComplete = false;
        cluster.leader.node.eraser.erase(2).then(
          () => (isComplete = true),
          () => undefined,
        );
        await cluster.until(() => isComplete || stepsLeft < 0);
        const wasComplete = isComplete;
        cluster.kill(1n, "torn");
        stepsLeft = Number.POSITIVE_INFINITY;
        const member = await fixture.startMember(1n);
        await cluster.pass(3_000);
        assert.deepEqual(await filesWithSecret(member), [], `after step ${step}`);
        const gaps = await fixture.checkedGaps(member);
        assert.deepEqual(
          gaps.map(({ to }) => to),
          [revision],
        );
        fixture.assertNoFailures();
        if (wasComplete) return assert.ok(step > 10);
      }
    });

    it(`erases on all members while clients write, and loses no write in a restart (${engine})`, async () => {
      const fixture = await ChangeLogFixture.start({ members: 3, engine });
      await leakSecret(fixture);
      const { revision } = fixture;
      await fixture.forget(revision);
      let pendingCount = 3;
      for (const { node } of fixture.running) void node.eraser.erase(2).then(() => pendingCount--);
      while (pendingCount > 0) await fixture.writeRandomly(1);
      for (const member of fixture.running) assert.deepEqual(await filesWithSecret(member), []);
      for (const { id } of fixture.running) {
        const gaps = await fixture.checkedGaps(await fixture.restart(id, "torn"));
        assert.deepEqual(
          gaps.map(({ to }) => to),
          [revision],
        );
      }
      fixture.assertNoFailures();
    });
  }

  it("does not repeat a complete erasure after a restart", async () => {
    const fixture = await ChangeLogFixture.start();
    await leakSecret(fixture);
    const segments = await fixture.cluster.leader.fs.readDirectory("/data/member/wal");
    const member = await fixture.restart(1n, "clean");
    await fixture.cluster.pass(3_000);
    assert.deepEqual(await member.fs.readDirectory("/data/member/wal"), segments);
  });

  it("does not send the erased entries to a member that has missed them", async () => {
    const fixture = await ChangeLogFixture.start({ members: 3 });
    const { cluster } = fixture;
    const { id } = cluster.followers[0]!;
    cluster.kill(id, "clean");
    await leakSecret(fixture);
    await fixture.forget(fixture.revision);
    await erase(fixture, cluster.leader);
    const member = await cluster.settle(cluster.start(id));
    member.node.eraser.start = () => {};
    await cluster.until(() => member.node.kv.currentRevision === fixture.revision);
    assert.deepEqual(await filesWithSecret(member), []);
  });

  for (const [file, pattern] of Object.entries({ segment: /segment-\d+\.tmp$/, snapshot: /\.snap\.tmp$/ })) {
    it(`fails and keeps serving if the disk has no space for a ${file}, and erases later`, async () => {
      let isFull = false;
      const noSpace = Object.assign(new Error("ENOSPC: the disk is full"), { code: "ENOSPC" });
      const fixture = await ChangeLogFixture.start({
        fs: (fs) =>
          intercepted(fs, (method, [path]) =>
            isFull && method === "open" && pattern.test(String(path)) ? Promise.reject(noSpace) : undefined,
          ),
      });
      const { cluster } = fixture;
      await leakSecret(fixture);
      isFull = true;
      await fixture.forget(fixture.revision);
      await assert.rejects(erase(fixture, cluster.leader), /disk (is|may be) full/);
      await fixture.put("other", "value");
      isFull = false;
      await cluster.pass(62_000);
      assert.deepEqual(await filesWithSecret(cluster.leader), []);
      fixture.assertNoFailures();
    });
  }
});
