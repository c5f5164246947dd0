import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { until } from "../../../support/harness/polling.ts";
import { type Host, RejoinCluster } from "./rejoin-cluster.ts";

/** Keeps a joining member from applying its log, so that it stays a learner. */
const neverCatchesUp = 'beforeApplyOneConfChange=sleep("10m")';

for (const engine of ["memory", "rocksdb"]) {
  // The tests share one cluster. Each continues with the healthy members that the previous one has left.
  describe(`serve --rejoin with --storage ${engine}`, function () {
    this.timeout(240_000);
    this.bail(true);
    let cluster: RejoinCluster;
    let [m0, m1, m2, m3, m4, spare] = [] as unknown as [Host, Host, Host, Host, Host, Host];
    let ids: bigint[];

    before(async () => {
      cluster = new RejoinCluster(engine);
      await cluster.prepare();
      [m0, m1, m2, m3, m4, spare] = cluster.hosts as [Host, Host, Host, Host, Host, Host];
    });
    after(() => cluster.close());

    /** Waits for a healthy cluster, and asserts that exactly the given hosts have new member ids. */
    async function assertReplaced(...replaced: Host[]): Promise<void> {
      const before = ids;
      ids = await cluster.settle();
      const changed = cluster.hosts.filter((_, i) => i < ids.length && !before.includes(ids[i]!));
      assert.deepEqual(
        changed.map(({ name }) => name),
        replaced.map(({ name }) => name),
      );
    }

    const learner = () => until(async () => (await cluster.members()).find(({ isLearner }) => isLearner));

    it("creates one cluster only once every listed member has confirmed that it is empty", async () => {
      for (const host of [m0, m1]) cluster.start(host);
      await m0.waitForLog(/may have data: m1 is empty; m2 is unavailable/);
      await m0.assertWaiting();
      assert.equal(m0.hasData, false);
      cluster.start(m2);
      await cluster.waitUntilReady();
      await cluster.startClients();
      ids = await cluster.settle();
      for (const host of [m0, m1, m2]) assert.doesNotMatch(host.log, /"level":"error"|Error:/);
    });

    it("replaces a member that has lost its disk, without logging an error", async () => {
      await m0.loseDisk();
      cluster.start(m0);
      await assertReplaced(m0);
      assert.doesNotMatch(m0.log, /"level":"error"|Error:/);
      assert.match(await (await fetch(`${m0.metricsUrl}/metrics`)).text(), /^metastore_rejoin_waiting 0$/m);
    });

    it("joins instead of creating a second cluster if it lists only itself, like the first member of a grown cluster", async () => {
      await m0.loseDisk();
      cluster.start(m0, { "initial-cluster": `m0=${m0.peerUrl}` });
      await m0.waitForLog(/joining the cluster|creating a cluster/);
      assert.doesNotMatch(m0.log, /creating a cluster/);
      await assertReplaced(m0);
    });

    it("waits and changes nothing if a disk is lost while another member is down", async () => {
      await m1.kill();
      await m2.loseDisk();
      cluster.start(m2);
      await m2.waitForLog(/the cluster has no leader: m0 has data of cluster \w+; m1 is unavailable/);
      await m2.assertWaiting();
      await m2.kill("SIGTERM");
      assert.equal(await m2.exitCode(), 0);
      assert.equal(m2.hasData, false);
      cluster.start(m1);
      assert.deepEqual(new Set((await cluster.members()).map(({ id }) => id)), new Set(ids));
      cluster.start(m2);
      await assertReplaced(m2);
    });

    it("does not let a second process with the same name replace a running member", async () => {
      cluster.start(spare, {
        name: m1.name,
        "initial-advertise-peer-urls": m1.peerUrl,
        "listen-peer-urls": spare.peerUrl,
      });
      await spare.waitForLog(/the leader reaches another process at/);
      await spare.kill();
      cluster.start(spare, {
        name: m1.name,
        "initial-cluster": `m0=${m0.peerUrl},m1=${spare.peerUrl}`,
      });
      await spare.waitForLog(/already has the name m1/);
      await spare.kill();
      await assertReplaced();
    });

    it("promotes a learner if it and all other members crash before its promotion", async () => {
      await m1.loseDisk();
      cluster.start(m1, {}, neverCatchesUp);
      await m1.waitForLog(/leader elected/);
      await learner();
      for (const host of [m0, m1, m2]) await host.kill();
      for (const host of [m0, m1, m2]) cluster.start(host);
      await assertReplaced(m1);
    });

    it("replaces a learner that loses its disk again before its promotion", async () => {
      await m1.loseDisk();
      cluster.start(m1, {}, neverCatchesUp);
      await m1.waitForLog(/leader elected/);
      const { id } = await learner();
      await m1.loseDisk();
      cluster.start(m1);
      await assertReplaced(m1);
      assert.notEqual(ids[1], id);
    });

    it("grows from 3 to 5 members if both start together, and one lists only a part of the cluster", async () => {
      cluster.size = 5;
      cluster.start(m3, { "rejoin-instance": "first" });
      cluster.start(m4, {
        "rejoin-instance": "first",
        "initial-cluster": `m1=${m1.peerUrl},m4=${m4.peerUrl}`,
      });
      await assertReplaced(m3, m4);
    });

    it("keeps a removed member out until it starts with another --rejoin-instance", async () => {
      await m4.kill();
      for (const id of [ids[4]!, ids[3]!]) await cluster.remove(id);
      assert.equal(await m3.exitCode(), 77);
      cluster.start(m3);
      cluster.start(m4, { "rejoin-instance": "first" });
      assert.deepEqual([await m3.exitCode(), await m4.exitCode()], [77, 77]);
      cluster.size = 3;
      await assertReplaced();

      cluster.size = 5;
      for (const host of [m3, m4]) cluster.start(host, { "rejoin-instance": "second" });
      await assertReplaced(m3, m4);
      for (const host of [m3, m4]) {
        assert.ok(existsSync(join(host.dataDir, "member.removed", "metadata")));
        assert.doesNotMatch(host.log, /"level":"error"|Error:/);
      }
    });

    it("replaces two of five members that lose their disks together", async () => {
      for (const host of [m0, m3]) await host.loseDisk();
      for (const host of [m0, m3]) cluster.start(host);
      await assertReplaced(m0, m3);
      for (const id of [ids[4]!, ids[3]!]) await cluster.remove(id);
      cluster.size = 3;
      await assertReplaced();
    });

    it("creates no cluster if it lists only itself, while an unlisted survivor waits for its recovery", async () => {
      const survived = await cluster.writesOn(m1);
      await m1.kill();
      for (const host of [m0, m2]) await host.loseDisk();
      cluster.writers.rollBackTo(survived);
      cluster.start(m1, { "recover-from": "m1" });
      cluster.start(m0, { "initial-cluster": `m0=${m0.peerUrl}` });
      await m0.waitForLog(/the unlisted member at \S+ has data|creating a cluster/);
      assert.doesNotMatch(m0.log, /creating a cluster/);
      cluster.start(m2);
      await assertReplaced(m0, m2);
      // A start without the flag allows the next recovery.
      await m1.kill();
      cluster.start(m1);
      await assertReplaced();
    });

    it("recovers from one survivor only with --recover-from, and only once both others confirm that they are empty", async () => {
      // The writers continue until the quorum is lost, so the survivor may lack the last acknowledged writes.
      const survived = await cluster.writesOn(m1);
      for (const host of [m0, m2]) await host.loseDisk();
      cluster.writers.rollBackTo(survived);
      cluster.start(m0);
      await m0.waitForLog(/the cluster has no leader: m1 has data/);
      await m1.kill();
      cluster.start(m1, { "recover-from": "m1" });
      await m1.waitForLog(/confirm that it has no data: m0 is empty; m2 is unavailable/);
      await m1.assertWaiting();
      cluster.start(m2, { "recover-from": "m1" });
      await assertReplaced(m0, m2);
    });

    it("does not recover again if --recover-from is left set", async () => {
      const survived = await cluster.writesOn(m1);
      await m1.kill();
      for (const host of [m0, m2]) await host.loseDisk();
      cluster.writers.rollBackTo(survived);
      for (const host of [m0, m1, m2]) cluster.start(host, { "recover-from": "m1" });
      await m1.waitForLog(/ignoring --recover-from[\s\S]*listening for peer connections/);
      await m0.waitForLog(/the cluster has no leader: m1 has data of cluster \w+; m2 is empty/);
      await m0.assertWaiting();

      await m1.kill();
      cluster.start(m1);
      await m1.waitForLog(/listening for peer connections/);
      await m1.kill();
      cluster.start(m1, { "recover-from": "m1" });
      await assertReplaced(m0, m2);
    });

    it("restarts a healthy cluster unchanged with --recover-from", async () => {
      for (const host of [m0, m1, m2]) await host.kill();
      cluster.start(m2, { "recover-from": "m2" });
      await m2.waitForLog(/m0 is unavailable/);
      for (const host of [m0, m1]) cluster.start(host, { "recover-from": "m2" });
      await assertReplaced();
    });

    it("creates no cluster with --initial-cluster-state=existing if all disks are lost, and joins a restored member", async () => {
      const saved = await cluster.writesOn(m2);
      await m2.kill();
      await cluster.run("snapshot", "save", "backup.snap", "--data-dir", m2.dataDir);
      for (const host of [m0, m1, m2]) await host.loseDisk();
      cluster.writers.rollBackTo(saved);
      for (const host of [m0, m1, m2]) cluster.start(host, { "initial-cluster-state": "existing" });
      await m0.waitForLog(/no listed member has data, and --initial-cluster-state=existing/);
      await m0.assertWaiting();

      await m2.kill();
      await cluster.restore(m2, "backup.snap");
      cluster.start(m2);
      await assertReplaced(m0, m1, m2);
    });

    it("starts again after a crash while it loads its first snapshot, although it lists only a part of the cluster", async () => {
      // The log of the restored cluster begins with a snapshot, so every new member needs one.
      const flags = { "initial-cluster": `m1=${m1.peerUrl},m2=${m2.peerUrl}` };
      await m1.loseDisk();
      cluster.start(m1, flags, "applyAfterOpenSnapshot=panic");
      await m1.exitCode();
      assert.equal(m1.hasData, true);
      cluster.start(m1, flags);
      await assertReplaced(m1);
    });

    it("does not start a restored member while another cluster is running", async () => {
      await m0.loseDisk();
      await cluster.restore(m0, "backup.snap");
      cluster.start(m0);
      await m0.waitForLog(/restored as a new cluster, but other members may have data: m1 has data/);
      await m0.assertWaiting();
      await m0.loseDisk();
      cluster.start(m0);
      await assertReplaced(m0);
    });
  });
}
