import assert from "node:assert/strict";
import { loadDecoder } from "../../../../../src/kubernetes/object.ts";
import { cascadeEventOf } from "../../../../../src/undo/change-sets/cascades/cascades.ts";
import { decodeChange } from "../../../../../src/undo/change-sets/cascades/object-state.ts";
import { deletionText } from "../../../../../src/undo/index.ts";
import { bytes, repeated } from "../../fixture.ts";
import {
  Cluster,
  clusterWithOperator,
  DEFINITION,
  encrypted,
  NAMESPACE,
  POD,
  PROXY,
  SECRET,
  SET,
  SETTINGS,
} from "../../kube-policy/cluster.ts";

describe("the list of Kubernetes' changes", () => {
  const owner = "deleted Proxy shop/edge and 2 dependent objects";
  const namespace = "deleted the Kubernetes namespace shop";
  const rows: Record<string, [string, (cluster: Cluster) => Cluster]> = {
    "a namespace": [namespace, (cluster) => cluster.mark(NAMESPACE).remove(SECRET, PROXY, SET, NAMESPACE)],
    "a terminating namespace": [namespace, (cluster) => cluster.mark(NAMESPACE, PROXY).remove(SET)],
    "a namespace that took an hour": [
      namespace,
      (cluster) => cluster.mark(NAMESPACE).wait(3_600).remove(SET, NAMESPACE),
    ],
    "a definition": [
      "deleted CustomResourceDefinition proxies.example.com and 3 dependent objects",
      (cluster) => cluster.mark(DEFINITION).remove(PROXY, DEFINITION, SET, SECRET),
    ],
    "an owner in the background": [owner, (cluster) => cluster.remove(PROXY, SET, SECRET)],
    "an owner in the foreground": [owner, (cluster) => cluster.mark(PROXY, SET).remove(SECRET, SET, PROXY)],
    "the owner of an encrypted Secret": [
      owner,
      (cluster) =>
        cluster.remove(SECRET).put(SECRET, encrypted("a")).beginMistake().remove(PROXY, SET, SECRET),
    ],
    "an owner on a busy cluster": [
      owner,
      (cluster) =>
        cluster
          .remove(PROXY)
          .write(...repeated(600, 0, 0.1, "kube /registry/leases/a/b"))
          .remove("leases/a/b", SET, SECRET),
    ],
  };
  it("keeps a deletion out of the entry of another namespace's object, whatever UID that object claims", async () => {
    for (const uid of [`/registry/${NAMESPACE}`, clusterWithOperator().objectAt(SET).metadata.uid]) {
      const forged = "configmaps/default/forged";
      const cluster = clusterWithOperator().create(forged, { metadata: { uid } }).beginMistake();
      const { ids } = await cluster.remove(forged, SECRET).entries();
      assert.deepEqual([ids.length, (await cluster.undo(ids.at(-1))).keys], [2, [`/registry/${forged}`]]);
    }
  });

  it("holds little of a deletion in memory, however long its UIDs are", async () => {
    const cluster = new Cluster().create(SET, { metadata: { uid: "u".repeat(100_000) } });
    const decoder = await loadDecoder();
    for (const change of cluster.createOwned(SECRET, SET).remove(SET, SECRET).changes)
      assert.ok(JSON.stringify(cascadeEventOf(decodeChange(decoder, change))).length < 1_000);
  });

  it("does not take a key that is far longer than any name for an object", async () => {
    const path = `configmaps/${"n".repeat(100_000)}/a`;
    const { sets } = await new Cluster().create(path).beginMistake().remove(path).entries();
    assert.deepEqual(
      sets.map(({ deletedObject }) => deletedObject),
      [undefined],
    );
  });

  for (const [what, [headline, makeMistake]] of Object.entries(rows))
    it(`has one entry for the deletion of ${what}, whose ID undoes it`, async () => {
      const cluster = makeMistake(clusterWithOperator().beginMistake());
      const { sets, ids } = await cluster.entries();
      assert.deepEqual(sets.map(deletionText), [headline]);
      assert.deepEqual((await cluster.entries({ isDeletionsOnly: true })).ids, ids);
      assert.equal((await cluster.undo(ids[0])).isComplete, true);
      assert.deepEqual(cluster.state(), cluster.good);
      assert.equal((await cluster.entries()).sets.at(-1)?.undone, "all");
    });

  for (const prefix of ["/kubernetes.io/", "/clusters/a/"])
    it(`finds the deletion of a namespace under ${prefix}`, async () => {
      const cluster = clusterWithOperator(prefix)
        .beginMistake()
        .mark(NAMESPACE)
        .remove(SECRET, PROXY, SET, NAMESPACE);
      assert.deepEqual((await cluster.entries()).sets.map(deletionText), [namespace]);
      await cluster.undo({ namespace: "shop", filter: { prefixes: bytes(prefix) } });
      assert.deepEqual(cluster.state(), cluster.good);
    });

  it("suggests a command for earlier deletions, unless the namespace has shell syntax", async () => {
    const commandCountFor = async (name: string) => {
      const paths = [`configmaps/${name}/a`, `namespaces/${name}`] as const;
      const cluster = new Cluster()
        .create(paths[1])
        .create(paths[0])
        .beginMistake()
        .remove(...paths);
      return (await cluster.undo((await cluster.entries()).ids[0])).earlierDeletions.length;
    };
    assert.deepEqual([await commandCountFor("team-a"), await commandCountFor("x$(id)")], [1, 0]);
  });

  it("keeps a simultaneous deletion out of an entry", async () => {
    const cluster = clusterWithOperator().create(SETTINGS).beginMistake().remove(PROXY, SETTINGS, SET);
    const { ids } = await cluster.entries();
    assert.deepEqual(
      [ids.length, (await cluster.undo(ids[1])).keys],
      [2, [`/registry/${PROXY}`, `/registry/${SET}`]],
    );
  });

  it("undoes what a deletion took along after it was listed", async () => {
    const cluster = clusterWithOperator().beginMistake().mark(NAMESPACE);
    const { ids } = await cluster.entries();
    await cluster.remove(SET, NAMESPACE).undo(ids[0]);
    assert.deepEqual(cluster.state(), cluster.good);
  });

  it("undoes an earlier deletion of a namespace that was deleted again", async () => {
    const cluster = new Cluster().create(SETTINGS).beginMistake().mark(NAMESPACE).remove(SETTINGS, NAMESPACE);
    cluster.create(NAMESPACE).create(SECRET).mark(NAMESPACE).remove(SECRET, NAMESPACE);
    await cluster.undo((await cluster.entries()).ids.at(-1));
    assert.deepEqual(cluster.state(), cluster.good);
  });

  it("folds pods, status and routine cleanup, unless their resource is named", async () => {
    const job = "jobs/shop/backup";
    const cluster = clusterWithOperator()
      .beginMistake()
      .createOwned(POD, SET)
      .update(SET, { status: 1 })
      .createOwned(job, PROXY)
      .remove(job, POD);
    const { sets, leasedCount } = await cluster.entries();
    assert.deepEqual([sets, leasedCount], [[], 5]);
    for (const pattern of ["*/pods/*", "*/jobs/*"])
      assert.equal((await cluster.entries({ match: bytes(pattern) })).sets.length, 2);
  });

  it("folds the removal of a Job with a time to live only if the Job had finished", async () => {
    const spec = { ttlSecondsAfterFinished: 0 };
    const cluster = new Cluster()
      .create("jobs/shop/done", { spec, status: { completionTime: "2026" } })
      .create("jobs/shop/running", { spec });
    const { sets } = await cluster.beginMistake().remove("jobs/shop/done", "jobs/shop/running").entries();
    assert.deepEqual(
      sets.map(({ deletedObject }) => deletedObject),
      ["/registry/jobs/shop/running"],
    );
  });

  it("lists an encrypted Secret on its own if no operator's object preceded it", async () => {
    const cluster = new Cluster().create(SET).put(SECRET, encrypted("a")).beginMistake().remove(SET, SECRET);
    const { ids } = await cluster.entries();
    assert.deepEqual([ids.length, (await cluster.undo(ids.at(-1))).keys], [2, [`/registry/${SET}`]]);
  });

  it("folds the APIService that kube-apiserver removes with a definition", async () => {
    const service = "apiregistration.k8s.io/apiservices/v1.example.com";
    const labels = { "kube-aggregator.kubernetes.io/automanaged": "true" };
    const cluster = new Cluster().create(DEFINITION).create(service, { metadata: { labels } });
    assert.equal((await cluster.beginMistake().remove(DEFINITION, service).entries()).sets.length, 1);
  });

  it("lists a direct deletion of many keys as one set", async () => {
    const cluster = clusterWithOperator()
      .beginMistake()
      .write(`0 ann -/registry/${SET} -/registry/${SECRET} -/registry/${NAMESPACE}`);
    const { ids } = await cluster.entries();
    await cluster.undo(ids[0]);
    assert.deepEqual([ids.length, cluster.state()], [1, cluster.good]);
  });

  it("lists another program's events and leases, which have no namespace", async () => {
    const cluster = new Cluster().beginMistake().put("events/signup", "a").put("leases/car", "b");
    assert.equal((await cluster.entries()).sets[0]?.keyCount, 2);
  });
});
