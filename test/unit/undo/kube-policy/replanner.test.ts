import assert from "node:assert/strict";
import { Journal, listsInMemory, type Plan } from "../../../../src/plan/index.ts";
import { apply, isComplete, planUndo } from "../../../../src/undo/index.ts";
import { Cluster, NAMESPACE, POD, SET, SETTINGS } from "./cluster.ts";

const CLAIM = "persistentvolumeclaims/shop/data-db-0";
const VOLUME = "persistentvolumes/disk";
const JOB = "jobs/shop/migrate";

const specWith = (replicas: number) => ({
  replicas,
  persistentVolumeClaimRetentionPolicy: { whenScaled: "Delete" },
  volumeClaimTemplates: [{ metadata: { name: "data" } }],
});

/** Returns a cluster whose StatefulSet has been scaled down, and has given its claim to the terminating pod. */
function scaledDown(cluster = new Cluster()): Cluster {
  cluster.create(SET, { spec: specWith(1), status: { replicas: 1 } }).create(POD);
  cluster.create(CLAIM, { spec: { volumeName: "disk" } });
  const claimRef = { namespace: "shop", ...cluster.objectAt(CLAIM).metadata };
  const { name, uid } = cluster.objectAt(POD).metadata;
  return cluster
    .create(VOLUME, { spec: { persistentVolumeReclaimPolicy: "Delete", claimRef } })
    .create(SETTINGS, { data: "good" })
    .beginMistake()
    .update(SET, { spec: specWith(0) })
    .update(SETTINGS, { data: "bad" })
    .update(CLAIM, { metadata: { ownerReferences: [{ apiVersion: "v1", kind: "Pod", name, uid }] } });
}

async function planOf(cluster: Cluster): Promise<Plan> {
  const choice = { filter: { revisions: { from: cluster.from } } };
  return (await planUndo(cluster, choice, { lists: listsInMemory(2 ** 24) })).plan;
}

/**
 * Writes a plan. The result has the paths in each transaction that was sent.
 * @param beforeCommit - Called with the number of each transaction, from 1.
 */
async function write(
  cluster: Cluster,
  plan: Plan,
  beforeCommit: (count: number) => unknown = () => undefined,
) {
  const sent: string[][] = [];
  const commit = cluster.commit.bind(cluster);
  cluster.commit = (writes, ...rest) => {
    beforeCommit(sent.push(writes.map(({ key }) => key.slice(cluster.prefix.length))));
    return commit(writes, ...rest);
  };
  const options = { note: "", retryMs: 0, isStale: true, stop: new AbortController().signal };
  const journal = await apply(cluster, new Journal(plan), {
    ...options,
    controllerManager: "confirmed",
  });
  const results = new Map(
    Array.from(journal.results(), (result) => [result[0].key.slice(cluster.prefix.length), result]),
  );
  return {
    sent,
    counts: journal.counts(),
    isComplete: isComplete(journal.results(), []),
    outcomesOf: (...paths: string[]) => paths.map((path) => results.get(path)?.[1]),
    remarkOf: (path: string) => results.get(path)?.[0].remark ?? "",
  };
}

describe("the writes of Kubernetes' objects", () => {
  const report = (cluster: Cluster) => cluster.update(SET, { status: { at: cluster.revision } });

  it("overwrite a status that has changed since the plan was made", async () => {
    const cluster = scaledDown();
    const plan = await planOf(cluster);
    const { isComplete, sent } = await write(report(cluster), plan);
    assert.deepEqual([isComplete, sent.length, cluster.state()], [true, 1, cluster.good]);
  });

  it("are planned again after three failed conditions", async () => {
    const cluster = scaledDown();
    const { isComplete } = await write(
      cluster,
      await planOf(cluster),
      (count) => count <= 3 && report(cluster),
    );
    assert.deepEqual([isComplete, cluster.state()], [true, cluster.good]);
  });

  it("keep an object and its dependents after the fourth, write the rest, and name the volume", async () => {
    const cluster = scaledDown();
    const result = await write(cluster, await planOf(cluster), () => report(cluster));
    assert.deepEqual(result.outcomesOf(SET, CLAIM, SETTINGS), ["kept", "kept", "overwrite"]);
    assert.deepEqual(
      [result.sent.length, result.counts.kept, result.counts.pending, result.isComplete],
      [5, 2, 0, false],
    );
    assert.match(result.remarkOf(CLAIM), /volume disk is in danger/);
  });

  it("keep a claim and name its volume if its StatefulSet is edited during the write", async () => {
    const cluster = scaledDown();
    const edit = (count: number) => count === 1 && cluster.update(SET, { metadata: { labels: { a: "b" } } });
    const result = await write(cluster, await planOf(cluster), edit);
    assert.deepEqual(result.outcomesOf(SET, CLAIM, SETTINGS), ["conflict", "kept", "overwrite"]);
    assert.match(result.remarkOf(CLAIM), /volume disk is in danger/);
  });

  it("keep a claim if the user has left its StatefulSet out of the plan", async () => {
    const cluster = scaledDown();
    const plan = await planOf(cluster);
    const result = await write(cluster, plan.withSteps([...plan].filter(({ key }) => !key.endsWith(SET))));
    assert.deepEqual(result.outcomesOf(CLAIM, SETTINGS), ["kept", "overwrite"]);
    assert.match(result.remarkOf(CLAIM), /volume disk is in danger/);
  });

  it("name the volume of a claim that was not chosen with its StatefulSet", async () => {
    const cluster = scaledDown();
    const { steps } = await cluster.undo(`${cluster.from}`);
    assert.match(steps[0]?.remark ?? "", /volume disk is in danger/);
  });

  it("save a claim that the garbage collector has marked since the plan was made", async () => {
    const cluster = scaledDown();
    const plan = await planOf(cluster);
    const { isComplete } = await write(cluster.mark(CLAIM), plan);
    assert.deepEqual([isComplete, cluster.state()], [true, cluster.good]);
  });

  it("report a volume that was erased since the plan was made", async () => {
    const cluster = scaledDown();
    const plan = await planOf(cluster);
    const result = await write(cluster.remove(CLAIM).mark(VOLUME).remove(VOLUME), plan);
    assert.equal(result.isComplete, false);
    assert.match(result.remarkOf(CLAIM), /has no data/);
  });

  it("keep a Job that has completed since the plan was made", async () => {
    const cluster = new Cluster().create(JOB).beginMistake().update(JOB, { spec: "bad" });
    const plan = await planOf(cluster);
    const result = await write(cluster.update(JOB, { status: { succeeded: 1 } }), plan);
    assert.match(result.remarkOf(JOB), /would run again/);
    assert.deepEqual(result.sent, []);
  });

  it("restore no dependent of an owner that was created again since the plan was made", async () => {
    const cluster = new Cluster().create(SET).createOwned(SETTINGS, SET).beginMistake().remove(SET, SETTINGS);
    const result = await write(cluster, await planOf(cluster), (count) => count === 1 && cluster.create(SET));
    assert.deepEqual(
      [result.outcomesOf(SET, SETTINGS), cluster.valueAt(SETTINGS)],
      [["kept", "kept"], undefined],
    );
  });

  it("restore no record of a Helm release that was installed since the plan was made", async () => {
    const [first, second] = [
      "secrets/shop/sh.helm.release.v1.shop.v1",
      "secrets/shop/sh.helm.release.v1.shop.v2",
    ];
    const cluster = new Cluster().create(second).beginMistake().remove(second);
    const plan = await planOf(cluster);
    assert.deepEqual((await write(cluster.create(first), plan)).outcomesOf(second), ["kept"]);
  });

  it("skip a changed plain key of the same plan as a conflict", async () => {
    const cluster = scaledDown().write("0 ada flag=bad");
    const result = await write(
      cluster,
      await planOf(cluster),
      (count) => count === 1 && report(cluster).write("0 bob flag=new"),
    );
    assert.deepEqual([result.counts.conflict, cluster.state()], [1, { ...cluster.good, flag: "new" }]);
  });

  it("treat objects as plain keys in the plan of an import", async () => {
    const cluster = scaledDown();
    const plan = Object.assign(await planOf(cluster), { isUndo: false });
    assert.deepEqual((await write(report(cluster), plan)).outcomesOf(SET, CLAIM), ["conflict", "overwrite"]);
  });

  describe("in several transactions", () => {
    const items = (count: number, start = 0) =>
      Array.from({ length: count }, (_, index) => `configmaps/shop/item-${start + index}`);

    for (const count of [125, 126, 127, 128])
      it(`keep an owner with its dependent after ${count} other objects`, async () => {
        const cluster = new Cluster();
        for (const path of items(count)) cluster.create(path);
        cluster.create(SET);
        for (const path of items(5, count)) cluster.create(path);
        cluster.createOwned(SETTINGS, SET).beginMistake().mark(NAMESPACE);
        cluster.remove(...items(count + 5), SET, SETTINGS, NAMESPACE);
        const { sent } = await write(cluster, await planOf(cluster));
        assert.ok(sent.find((paths) => paths.includes(SET))?.includes(SETTINGS));
        assert.deepEqual([sent.length, sent.at(-1)?.at(-1), cluster.state()], [2, NAMESPACE, cluster.good]);
      });

    it("count the earlier transactions as done when they are planned again", async () => {
      const cluster = new Cluster().create(SET);
      for (const path of items(130)) cluster.createOwned(path, SET);
      const last = items(130).at(-1)!;
      cluster.beginMistake().mark(SET, ...items(130));
      const result = await write(
        cluster,
        await planOf(cluster),
        (count) => count === 2 && cluster.update(last, { status: 1 }),
      );
      assert.deepEqual(
        [result.isComplete, result.counts.overwrite, cluster.state()],
        [true, 131, cluster.good],
      );
    });
  });
});
