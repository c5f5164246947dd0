import assert from "node:assert/strict";
import type { Version } from "../../../../../src/history/index.ts";
import { EMPTY } from "../../../../../src/lib/bytes.ts";
import {
  Cluster,
  clusterWithOperator,
  NAMESPACE,
  PROXY,
  SECRET,
  SET,
  SETTINGS,
} from "../../kube-policy/cluster.ts";

/** Erases every version of some objects except the current one, as `compact now --forget --match` does. */
function erase(cluster: Cluster, ...paths: string[]): void {
  for (const key of paths.map((path) => cluster.prefix + path)) {
    const current = cluster.changes.findLast((change) => change.key === key)?.after;
    const erased = (version: Version | undefined) =>
      version === current
        ? version
        : version && { ...version, value: EMPTY, isThinned: true, isErased: true };
    for (const [index, change] of cluster.changes.entries())
      if (change.key === key)
        cluster.changes[index] = { ...change, before: erased(change.before), after: erased(change.after) };
  }
}

/** Undoes an ID, and returns the paths of the objects that the result names as lost. */
async function lossesOf(cluster: Cluster, id: string | undefined): Promise<string[]> {
  const { steps, isComplete } = await cluster.undo(id);
  assert.equal(isComplete, false);
  return steps
    .filter(({ action, isLoss }) => action === "kept" && isLoss)
    .map(({ key }) => key.slice(cluster.prefix.length))
    .sort();
}

describe("a Kubernetes object whose values are erased", () => {
  for (const prefix of ["/registry/", "/clusters/a/"])
    it(`stays a part of the deletion of its namespace under ${prefix}`, async () => {
      const cluster = new Cluster(prefix).create(SECRET).create(SETTINGS).beginMistake();
      const { ids } = await cluster.mark(NAMESPACE).remove(SECRET, SETTINGS, NAMESPACE).entries();
      erase(cluster, SECRET);
      assert.deepEqual((await cluster.entries()).ids, ids);
      assert.deepEqual(await lossesOf(cluster, ids[0]), [SECRET]);
      const { [prefix + SECRET]: _, ...others } = cluster.good;
      assert.deepEqual(cluster.state(), others);
    });

  it("stays a part of the deletion of the operator's resource that owned it", async () => {
    const cluster = clusterWithOperator().beginMistake().remove(PROXY, SET, SECRET);
    const { ids } = await cluster.entries();
    erase(cluster, SECRET);
    assert.deepEqual((await cluster.entries()).ids, ids);
    assert.deepEqual(await lossesOf(cluster, ids[0]), [SECRET]);
  });

  it("keeps its dependents in its deletion, although its UID is gone", async () => {
    const cluster = clusterWithOperator().beginMistake().remove(SET, SECRET);
    const { ids } = await cluster.entries();
    erase(cluster, SET);
    assert.deepEqual((await cluster.entries()).ids, ids);
    const { keys } = await cluster.undo(ids[0]);
    assert.deepEqual(keys, [cluster.prefix + SECRET, cluster.prefix + SET]);
  });

  describe("and that is the newest record of a Helm release", () => {
    const [OLD, NEW] = ["secrets/shop/sh.helm.release.v1.web.v1", "secrets/shop/sh.helm.release.v1.web.v2"];
    const helm = (status: string) => ({ metadata: { labels: { owner: "helm", status } } });
    const uninstalled = () =>
      new Cluster()
        .create(OLD, helm("superseded"))
        .create(NEW, helm("deployed"))
        .beginMistake()
        .update(NEW, helm("uninstalling"))
        .remove(OLD, NEW);

    it("keeps the older records out of an undo by the ID from before the erasure", async () => {
      const cluster = uninstalled();
      const { ids } = await cluster.entries();
      erase(cluster, NEW);
      assert.deepEqual(await lossesOf(cluster, ids[0]), [OLD, NEW]);
    });

    it("keeps them out of the undo of a period, and of a rollback", async () => {
      const cluster = uninstalled();
      erase(cluster, NEW);
      for (const steps of [await cluster.rollbackSteps(), (await cluster.undoDeletions()).steps])
        assert.deepEqual(
          steps.map(({ action }) => action),
          ["kept", "kept"],
        );
    });
  });
});
