import assert from "node:assert/strict";
import { toErrorReport } from "../../../../src/cli/framework/errors/error-report.ts";
import type { Step } from "../../../../src/plan/index.ts";
import { bytes } from "../fixture.ts";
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
} from "./cluster.ts";

const CLAIM = "persistentvolumeclaims/shop/data";
const VOLUME = "persistentvolumes/disk";
const JOB = "jobs/shop/migrate";
const WEB = "deployments/shop/web";
const SERVICE = "services/specs/shop/web";

const markedWith = (finalizer: string) => ({
  metadata: { deletionTimestamp: "2026", finalizers: [finalizer] },
});
const scaled = (replicas: number) => ({
  spec: { replicas, persistentVolumeClaimRetentionPolicy: { whenScaled: "Delete" } },
});

function withVolume(policy: string, cluster = new Cluster()): Cluster {
  cluster.create(CLAIM, { spec: { volumeName: "disk" } });
  const claimRef = { namespace: "shop", ...cluster.objectAt(CLAIM).metadata };
  return cluster.create(VOLUME, {
    metadata: { finalizers: ["protection"] },
    spec: { persistentVolumeReclaimPolicy: policy, claimRef },
  });
}

function remarkOf({ steps }: { readonly steps: readonly Step[] }, path: string): string {
  return steps.find(({ key }) => key.endsWith(path))?.remark ?? "";
}

describe("the policy for Kubernetes", () => {
  describe("restores the state before the mistake, if that is", () => {
    const RELEASE = "secrets/shop/sh.helm.release.v1.shop.v1";
    const helm = (status: string) => ({ metadata: { labels: { owner: "helm", status } } });
    const rows: Record<string, () => Cluster> = {
      "the deletion of a claim and a volume that are still terminating": () =>
        withVolume("Delete").beginMistake().mark(CLAIM, VOLUME),
      "the deletion of a claim whose volume is retained": () =>
        withVolume("Retain").beginMistake().mark(CLAIM).remove(CLAIM),
      "a direct deletion of a volume's key": () => withVolume("Delete").beginMistake().remove(VOLUME),
      "a foreground deletion": () =>
        clusterWithOperator().beginMistake().mark(PROXY, SET).remove(SECRET, SET, PROXY),
      "the deletion of an object whose owner exists": () =>
        clusterWithOperator().beginMistake().remove(SET, SECRET),
      "helm uninstall": () =>
        new Cluster()
          .create(RELEASE, helm("deployed"))
          .beginMistake()
          .update(RELEASE, helm("uninstalling"))
          .remove(RELEASE),
      "a slow helm uninstall with encrypted records": () =>
        new Cluster()
          .put(RELEASE, encrypted("pending"))
          .put(RELEASE, encrypted("deployed"))
          .beginMistake()
          .put(RELEASE, encrypted("uninstalling"))
          .wait(90)
          .remove(RELEASE),
      "the deletion of a namespace with a new, encrypted release": () =>
        new Cluster()
          .put(RELEASE, encrypted("pending"))
          .put(RELEASE, encrypted("deployed"))
          .beginMistake()
          .mark(NAMESPACE)
          .remove(RELEASE, NAMESPACE),
      "the foreground deletion of an encrypted Secret and a readable object": () =>
        new Cluster()
          .create(WEB)
          .put(SECRET, encrypted("a"))
          .beginMistake()
          .put(SECRET, encrypted("a".repeat(33)))
          .remove(SECRET)
          .update(WEB, markedWith("foregroundDeletion")),
      "the deletion of a namespace whose encrypted Secret is still terminating": () =>
        new Cluster()
          .put(SECRET, encrypted("a"))
          .beginMistake()
          .mark(NAMESPACE)
          .put(SECRET, encrypted("marked")),
      "the deletion of an encrypted Secret that was rotated a minute before": () =>
        new Cluster()
          .put(SECRET, encrypted("a"))
          .put(SECRET, encrypted("a".repeat(33)))
          .wait(60)
          .beginMistake()
          .remove(SECRET),
      "a deletion under another prefix": () =>
        withVolume("Delete", new Cluster("/clusters/a/")).beginMistake().mark(CLAIM),
    };
    for (const [mistake, make] of Object.entries(rows))
      it(mistake, async () => {
        const cluster = make();
        assert.equal((await cluster.undoDeletions()).isComplete, true);
        assert.deepEqual(cluster.state(), cluster.good);
        const again = await cluster.undoDeletions();
        assert.deepEqual([again.steps, again.isComplete], [[], true]);
      });
  });

  describe("writes nothing even with overwrites, and says why, for", () => {
    const service = (clusterIP: string, nodePort: number) => ({ spec: { clusterIP, ports: [{ nodePort }] } });
    const withoutService = () =>
      new Cluster().create(SERVICE, service("10.0.0.1", 30080)).beginMistake().remove(SERVICE);
    const rows: Record<string, [RegExp, () => Cluster]> = {
      "a created claim": [/never deletes/, () => new Cluster().beginMistake().create(CLAIM)],
      "a created claim of OpenShift": [
        /never deletes/,
        () => new Cluster("/kubernetes.io/").beginMistake().create(CLAIM),
      ],
      "a claim that exists again": [
        /another UID/,
        () => withVolume("Retain").beginMistake().remove(CLAIM).create(CLAIM),
      ],
      "an encrypted Secret that exists again": [
        /restored and edited, or be a new object/,
        () =>
          new Cluster().put(SECRET, encrypted("a")).beginMistake().remove(SECRET).put(SECRET, encrypted("b")),
      ],
      "an edit of an object that was deleted since": [
        /deleted later/,
        () => new Cluster().create(SETTINGS).beginMistake().update(SETTINGS, { data: 1 }).remove(SETTINGS),
      ],
      "a cancelled deletion": [
        /marked for deletion/,
        () =>
          new Cluster()
            .create(CLAIM)
            .mark(CLAIM)
            .beginMistake()
            .update(CLAIM, { metadata: { deletionTimestamp: undefined } }),
      ],
      "an object without its namespace": [
        /namespace shop is deleted/,
        () => new Cluster().create(SETTINGS).beginMistake().remove(SETTINGS).mark(NAMESPACE),
      ],
      "a resource without its definition": [
        /definition proxies/,
        () => clusterWithOperator().beginMistake().remove(PROXY, DEFINITION),
      ],
      "an object whose owner was replaced": [
        /its owner/,
        () => clusterWithOperator().remove(SET).beginMistake().remove(SECRET).create(SET),
      ],
      "an orphan that would get its deleted owner back": [
        /its owner/,
        () =>
          clusterWithOperator()
            .beginMistake()
            .update(SET, { metadata: { ownerReferences: [] } })
            .remove(PROXY),
      ],
      "a bare pod": [
        /no controller owns/,
        () => new Cluster().create(POD).beginMistake().mark(POD).remove(POD),
      ],
      "a Lease": [
        /maintains/,
        () => new Cluster().create("leases/shop/a").beginMistake().remove("leases/shop/a"),
      ],
      "a taken address": [
        /address 10.0.0.1 now belongs to default\/new/,
        () => withoutService().create("services/specs/default/new", service("10.0.0.1", 1)),
      ],
      "a taken node port": [
        /node port 30080/,
        () => withoutService().create("services/specs/default/new", service("10.0.0.2", 30080)),
      ],
      "the upgrade of a definition": [
        /stored version v2/,
        () => {
          const versions = (...names: string[]) => ({
            spec: { versions: names.map((name) => ({ name })) },
            status: { storedVersions: names },
          });
          return new Cluster()
            .create(DEFINITION, versions("v1"))
            .beginMistake()
            .update(DEFINITION, versions("v1", "v2"));
        },
      ],
      "an edit of a Job that has completed since": [
        /run again/,
        () =>
          new Cluster()
            .create(JOB)
            .beginMistake()
            .update(JOB, { spec: 1 })
            .update(JOB, { status: { succeeded: 1 } }),
      ],
      "the expansion of a claim": [
        /resize/,
        () => {
          const sized = (storage: string) => ({ spec: { resources: { requests: { storage } } } });
          return new Cluster().create(CLAIM, sized("1Gi")).beginMistake().update(CLAIM, sized("2Gi"));
        },
      ],
      "the binding of a claim": [
        /separate a claim/,
        () =>
          new Cluster()
            .create(CLAIM)
            .beginMistake()
            .update(CLAIM, { spec: { volumeName: "disk" } }),
      ],
      "a scale-up whose claims would be deleted": [
        /fewer replicas/,
        () => new Cluster().create(SET, scaled(1)).beginMistake().update(SET, scaled(3)),
      ],
      "the write that saved a claim from being deleted with its running pod": [
        /delete it with that pod/,
        () =>
          new Cluster()
            .create(POD, { kind: "Pod" })
            .createOwned(CLAIM, POD)
            .beginMistake()
            .update(CLAIM, { metadata: { ownerReferences: [] } }),
      ],
      "the reclaim policy that saved a volume": [
        /would erase/,
        () => {
          const cluster = withVolume("Delete").beginMistake();
          return cluster
            .update(VOLUME, {
              spec: { ...cluster.objectAt(VOLUME).spec, persistentVolumeReclaimPolicy: "Retain" },
            })
            .remove(CLAIM);
        },
      ],
    };
    for (const [what, [reason, make]] of Object.entries(rows))
      it(what, async () => {
        const cluster = make();
        const state = cluster.state();
        const { steps, isComplete } = await cluster.undo(`${cluster.from}`, { overwrites: true });
        assert.deepEqual([cluster.state(), isComplete], [state, false]);
        assert.match(steps[0]?.remark ?? "", reason);
      });
  });

  it("treats another program's keys under /registry/ like any others", async () => {
    const cluster = new Cluster()
      .put("pods/a", "old")
      .beginMistake()
      .remove("pods/a")
      .put("secrets/b", '{"kind":"token"}');
    const { ids } = await cluster.entries();
    await cluster.undo(ids[0]);
    assert.deepEqual([ids.length, cluster.state()], [1, cluster.good]);
  });

  it("reads only the chosen change for a plan without objects", async () => {
    const cluster = new Cluster()
      .put("secrets/a", "good")
      .beginMistake()
      .put("secrets/a", "bad")
      .create(SETTINGS);
    await cluster.undo(`${cluster.from}`);
    assert.deepEqual([cluster.valueAt("secrets/a"), cluster.readCount], ["good", 1]);
  });

  it("repairs an object that was overwritten with other data", async () => {
    const cluster = new Cluster().create(SETTINGS).beginMistake().put(SETTINGS, "oops");
    await cluster.undoPeriod();
    assert.deepEqual(cluster.state(), cluster.good);
  });

  it("names an erased volume and its claim", async () => {
    const cluster = withVolume("Delete").beginMistake().mark(CLAIM).remove(CLAIM).mark(VOLUME).remove(VOLUME);
    const result = await cluster.undo((await cluster.entries()).ids[0]);
    assert.deepEqual([cluster.valueAt(VOLUME), result.isComplete], [undefined, false]);
    assert.match(remarkOf(result, VOLUME), /data is gone/);
    assert.match(remarkOf(result, CLAIM), /has no data/);
  });

  it("names a claim whose volume stays terminating", async () => {
    const result = await withVolume("Retain").mark(VOLUME).beginMistake().mark(CLAIM).undoDeletions();
    assert.match(remarkOf(result, CLAIM), /volume is still terminating/);
    assert.equal(result.isComplete, false);
  });

  it("leaves pods and routine cleanup out of a period, and is complete", async () => {
    const [cron, job] = ["cronjobs/shop/report", "jobs/shop/report-1"];
    const cluster = new Cluster()
      .create(cron, { kind: "CronJob" })
      .createOwned(job, cron)
      .createOwned(POD, job)
      .create(SETTINGS);
    const result = await cluster.beginMistake().remove(job, POD, SETTINGS).undoDeletions();
    assert.deepEqual(
      [result.plan.writeCount, result.isComplete, result.plan.controllerManager],
      [1, true, undefined],
    );
    assert.match(remarkOf(result, job), /routine cleanup/);
    await cluster.undo(`${cluster.from}`);
    assert.ok(cluster.valueAt(job));
  });

  it("undoes an edit although a controller has reported on it, but keeps a later edit", async () => {
    const cluster = new Cluster().create(WEB, { spec: "good" }).beginMistake().update(WEB, { spec: "bad" });
    cluster.update(WEB, {
      status: 1,
      metadata: { annotations: { "deployment.kubernetes.io/revision": "2" } },
    });
    const { ids } = await cluster.entries();
    await cluster.undo(ids[0]);
    assert.deepEqual([ids.length, cluster.state()], [1, cluster.good]);
    assert.equal((await cluster.update(WEB, { spec: "later" }).undo(ids[0])).steps[0]?.action, "conflict");
    await cluster.undo(ids[0], { overwrites: true });
    assert.deepEqual(cluster.state(), cluster.good);
  });

  it("keeps a later edit that has led back to the mistake's content, until that is undone", async () => {
    const cluster = new Cluster().create(WEB, { spec: "on" }).beginMistake().update(WEB, { spec: "off" });
    cluster.update(WEB, { spec: "on" }).update(WEB, { spec: "off" });
    const { ids } = await cluster.entries();
    assert.equal((await cluster.undo(ids[2])).steps[0]?.action, "conflict");
    for (const id of ids) assert.ok((await cluster.undo(id)).isComplete);
    assert.deepEqual(cluster.state(), cluster.good);
  });

  it("keeps an edit that preceded the deletion in the period", async () => {
    const cluster = new Cluster()
      .create(SECRET)
      .beginMistake()
      .update(SECRET, { data: "rotated" })
      .mark(SECRET)
      .remove(SECRET);
    await cluster.undoDeletions();
    assert.deepEqual(
      [cluster.objectAt(SECRET).data, cluster.objectAt(SECRET).metadata.deletionTimestamp],
      ["rotated", undefined],
    );
  });

  it("restores the last version of an object that was deleted, restored, edited and deleted again", async () => {
    const cluster = new Cluster().create(SECRET).beginMistake().remove(SECRET);
    await cluster.undoDeletions();
    const { isComplete } = await cluster.update(SECRET, { data: "rotated" }).remove(SECRET).undoDeletions();
    assert.deepEqual([cluster.objectAt(SECRET).data, isComplete], ["rotated", true]);
  });

  it("includes what a deletion took along after the chosen revisions, and nothing else", async () => {
    const cluster = clusterWithOperator()
      .beginMistake()
      .mark(DEFINITION)
      .create(SETTINGS)
      .remove(PROXY, SETTINGS, DEFINITION, SET, SECRET);
    await cluster.undo(`${cluster.from}`);
    assert.deepEqual(cluster.state(), cluster.good);
  });

  it("writes an owner before an older dependent, and a missing namespace last", async () => {
    const cluster = new Cluster().create(SECRET).create(SET).createOwned(SECRET, SET);
    const { steps } = await cluster
      .beginMistake()
      .mark(NAMESPACE)
      .remove(SECRET, SET, NAMESPACE)
      .undoDeletions();
    assert.deepEqual(
      steps.map(({ key }) => key.slice(cluster.prefix.length)),
      [SET, SECRET, NAMESPACE],
    );
  });

  it("records in the plan that a cascade needs a stopped controller manager", async () => {
    const { plan } = await clusterWithOperator().beginMistake().mark(PROXY).remove(SET).undoDeletions();
    assert.deepEqual(plan.controllerManager, { prefix: "/registry/" });
  });

  it("restores the last encrypted version if it may be marked, and the earlier one on request", async () => {
    const cluster = new Cluster()
      .put(SECRET, encrypted("a"))
      .beginMistake()
      .put(SECRET, encrypted("b"))
      .remove(SECRET);
    assert.match(remarkOf(await cluster.undoDeletions(), SECRET), /--earlier-encrypted/);
    assert.equal(cluster.valueAt(SECRET), encrypted("b"));
    await cluster.undoDeletions({ prefersEarlierEncrypted: true });
    assert.equal(cluster.valueAt(SECRET), encrypted("a"));
  });

  it("restores the earlier encrypted version after Kubernetes has deleted the marked one again", async () => {
    const cluster = new Cluster()
      .put(SECRET, encrypted("a"))
      .beginMistake()
      .put(SECRET, encrypted("b"))
      .remove(SECRET);
    await cluster.undoDeletions();
    await cluster.remove(SECRET).undoDeletions({ prefersEarlierEncrypted: true });
    assert.equal(cluster.valueAt(SECRET), encrypted("a"));
  });

  it("restores a value under a rotated encryption key only on request", async () => {
    const cluster = new Cluster()
      .put(SECRET, encrypted("a"))
      .beginMistake()
      .remove(SECRET)
      .put("secrets/default/b", encrypted("b", "two"));
    assert.deepEqual(
      [(await cluster.undoDeletions()).isComplete, cluster.valueAt(SECRET)],
      [false, undefined],
    );
    await cluster.undoDeletions({ acceptsOldEncryptionKey: true });
    assert.equal(cluster.valueAt(SECRET), encrypted("a"));
  });

  describe("with a thinned value", () => {
    function withThinned(path: string): Cluster {
      const cluster = new Cluster().create(SETTINGS).create(path);
      Object.assign(cluster.changes.at(-1)!.after!, { value: "", isThinned: true });
      return cluster.beginMistake().remove(path, SETTINGS);
    }

    it("restores the other objects if it is that of a Lease", async () => {
      const cluster = withThinned("leases/shop/leader");
      const expected = [cluster.prefix + SETTINGS];
      assert.deepEqual(
        (await cluster.rollbackSteps()).map(({ key }) => key),
        expected,
      );
      const { keys, isComplete } = await cluster.undoPeriod();
      assert.deepEqual([keys, isComplete], [expected, true]);
    });

    it("rejects a rollback if it is that of a plain key", async () => {
      await assert.rejects(withThinned("counter").rollbackSteps(), (error) => {
        const { exitCode, message } = toErrorReport(error);
        return exitCode === 8 && message.includes("/registry/counter");
      });
    });
  });

  it("does not roll back a volume that is being erased", async () => {
    const cluster = withVolume("Delete").beginMistake().remove(CLAIM);
    const steps = await cluster
      .update(VOLUME, { status: { phase: "Released" } })
      .mark(VOLUME)
      .rollbackSteps();
    assert.match(remarkOf({ steps }, VOLUME), /data is gone/);
    assert.match(remarkOf({ steps }, CLAIM), /has no data/);
  });

  it("does not roll back a volume that was erased after a change of its reclaim policy", async () => {
    const cluster = withVolume("Retain").beginMistake();
    cluster.update(VOLUME, {
      spec: { ...cluster.objectAt(VOLUME).spec, persistentVolumeReclaimPolicy: "Delete" },
    });
    const steps = await cluster.remove(CLAIM).mark(VOLUME).remove(VOLUME).rollbackSteps();
    assert.match(remarkOf({ steps }, VOLUME), /data is gone/);
    assert.match(remarkOf({ steps }, CLAIM), /has no data/);
  });

  for (const deletion of ["mark", "remove"] as const)
    it(`keeps the replicas that have claims if a scale-up is undone with a deletion (${deletion})`, async () => {
      const cluster = new Cluster().create(SET, scaled(1)).beginMistake().update(SET, scaled(2));
      const lastLive = cluster.valueAt(SET);
      assert.equal((await cluster[deletion](SET).rollbackSteps())[0]?.after, lastLive);
      const result = await cluster.undoPeriod();
      assert.deepEqual([cluster.valueAt(SET), result.isComplete], [lastLive, false]);
      assert.match(remarkOf(result, SET), /last version.*fewer replicas/);
    });

  it("rolls back the deletion of a Job to its completed version", async () => {
    const cluster = new Cluster()
      .create(JOB)
      .beginMistake()
      .update(JOB, { status: { succeeded: 1 } });
    const completed = cluster.valueAt(JOB);
    const [step] = await cluster.remove(JOB).rollbackSteps();
    assert.deepEqual([step?.after, step?.isLoss], [completed, false]);
  });

  it("says that a CronJob may repeat a run that followed the undone edit", async () => {
    const cron = "cronjobs/shop/report";
    const cluster = new Cluster().create(cron).beginMistake().update(cron, { spec: "bad" });
    const result = await cluster.update(cron, { status: { lastScheduleTime: "2026" } }).undoPeriod();
    assert.deepEqual(cluster.state(), cluster.good);
    assert.match(remarkOf(result, cron), /repeat/);
  });

  for (const deletion of ["mark", "remove"] as const)
    it(`reports a conflict for an old ID after an edit and another deletion (${deletion})`, async () => {
      const cluster = new Cluster().create(SETTINGS).beginMistake()[deletion](SETTINGS);
      const [id] = (await cluster.entries()).ids;
      await cluster.undo(id);
      assert.equal((await cluster[deletion](SETTINGS).undo(id)).isComplete, true);
      cluster.update(SETTINGS, { data: "new" })[deletion](SETTINGS);
      assert.equal((await cluster.undo(id)).steps[0]?.action, "conflict");
      await cluster.undo(id, { overwrites: true });
      assert.deepEqual(cluster.state(), cluster.good);
    });

  it("restores an encrypted Secret that had just grown by the size of a mark, and asks for attention", async () => {
    const cluster = new Cluster().put(SECRET, encrypted("a")).put(SECRET, encrypted("a".repeat(33)));
    const { isComplete } = await cluster.beginMistake().remove(SECRET).undoDeletions();
    assert.deepEqual([cluster.state(), isComplete], [cluster.good, false]);
  });

  it("offers the earlier encrypted version if a finalizer delayed the removal", async () => {
    const delayed = (seconds: number) =>
      new Cluster()
        .put(SECRET, encrypted("a"))
        .beginMistake()
        .put(SECRET, encrypted("b"))
        .wait(seconds)
        .remove(SECRET);
    const options = { prefersEarlierEncrypted: true };
    const cluster = delayed(90);
    assert.match(remarkOf(await cluster.undoDeletions(), SECRET), /may be marked/);
    await cluster.undoDeletions(options);
    assert.deepEqual(cluster.state(), cluster.good);
    assert.match(remarkOf(await delayed(3_600).undoDeletions(options), SECRET), /does not apply/);
  });

  describe("with an encrypted Secret whose finalizer delays its removal", () => {
    const withSecret = () => new Cluster().create(WEB).put(SECRET, encrypted("a")).beginMistake();
    // A timestamp and a grace period take 12 bytes in protobuf.
    const marked = encrypted(`a${"m".repeat(12)}`);

    it("is incomplete while it is terminating, and names the undo that saves it", async () => {
      const cluster = withSecret().remove(WEB).put(SECRET, marked);
      const result = await cluster.undoDeletions();
      assert.equal(result.isComplete, false);
      await cluster.undo(/undo revision (\d+)/.exec(remarkOf(result, SECRET))![1]);
      assert.deepEqual([cluster.state(), (await cluster.undoDeletions()).isComplete], [cluster.good, true]);
    });

    it("names the revision of its mark if nothing else was deleted", async () => {
      for (const length of [12, 13, 16, 32]) {
        const cluster = withSecret().put(SECRET, encrypted(`a${"m".repeat(length)}`));
        await assert.rejects(
          cluster.undoDeletions(),
          new RegExp(`revision ${cluster.revision} may have begun`),
        );
      }
    });

    it("keeps a password that was rotated in the period, and is complete", async () => {
      const cluster = withSecret().remove(WEB).put(SECRET, encrypted("b"));
      assert.deepEqual(
        [(await cluster.undoDeletions()).isComplete, cluster.valueAt(SECRET)],
        [true, encrypted("b")],
      );
    });

    it("is incomplete if it was removed an hour after its mark, and names the undo that saves it", async () => {
      for (const isRemovedAgain of [false, true]) {
        const cluster = withSecret().put(SECRET, marked).wait(3_600).remove(SECRET);
        const result = await cluster.undo(`${cluster.revision}`);
        assert.equal(result.isComplete, false);
        if (isRemovedAgain) cluster.remove(SECRET);
        await cluster.undo(/undo the revisions ([\d,]+)/.exec(remarkOf(result, SECRET))![1]);
        assert.deepEqual(cluster.state(), cluster.good);
      }
    });

    it("keeps an old rotation of a mark's size, although earlier versions are asked for", async () => {
      const cluster = withSecret()
        .put(SECRET, encrypted("p".repeat(17)))
        .wait(86_400)
        .beginMistake();
      await cluster.remove(SECRET).undoDeletions({ prefersEarlierEncrypted: true });
      assert.deepEqual(cluster.state(), cluster.good);
    });
  });

  describe("with an encrypted Secret whose possible owner is deleted", () => {
    const owned = () => new Cluster().create(WEB).put(SECRET, encrypted("owned")).beginMistake();

    it("keeps an orphan, unless the owner is restored too", async () => {
      const cluster = owned().update(WEB, markedWith("orphan")).put(SECRET, encrypted("free")).remove(WEB);
      const [step] = await cluster.rollbackSteps("secrets/");
      assert.deepEqual([step?.action, step?.isLoss], ["kept", true]);
      assert.equal((await cluster.undo(`${cluster.from + 1}`, { overwrites: true })).plan.writeCount, 0);
      assert.equal((await cluster.undoPeriod()).isComplete, true);
      assert.deepEqual(cluster.state(), cluster.good);
    });

    it("keeps the orphan of a cluster-scoped owner", async () => {
      const owner = "example.com/providers/main";
      const cluster = new Cluster().create(owner).put(SECRET, encrypted("owned")).beginMistake();
      cluster.update(owner, markedWith("orphan")).put(SECRET, encrypted("free")).remove(owner);
      assert.equal((await cluster.rollbackSteps("secrets/"))[0]?.action, "kept");
    });

    it("reports a loss if an orphan that was deleted later gets its owned version", async () => {
      const cluster = owned().update(WEB, markedWith("orphan")).put(SECRET, encrypted("free")).remove(WEB);
      assert.ok((await cluster.wait(900).remove(SECRET).rollbackSteps("secrets/"))[0]?.isLoss);
    });

    it("reports no loss in a rollback if the workload was deleted much later", async () => {
      const [step] = await owned().remove(SECRET).wait(3_600).remove(WEB).rollbackSteps("secrets/");
      assert.deepEqual([step?.action, Boolean(step?.isLoss)], ["create", false]);
    });

    it("undoes an edit only with overwrites, if the deletion orphaned nothing", async () => {
      const cluster = owned().put(SECRET, encrypted("bad")).remove(WEB);
      assert.equal((await cluster.undo(`${cluster.from}`)).plan.writeCount, 0);
      await cluster.undo(`${cluster.from}`, { overwrites: true });
      assert.equal(cluster.valueAt(SECRET), encrypted("owned"));
    });

    it("is incomplete if both were deleted together, and the owner has another UID", async () => {
      const result = await owned().remove(WEB).beginMistake().remove(SECRET).create(WEB).undoDeletions();
      assert.deepEqual([result.plan.writeCount, result.isComplete], [1, false]);
      assert.match(remarkOf(result, SECRET), /Deployment shop\/web.*garbage collector/);
    });

    it("ignores deletions before an edit, of younger objects and in other namespaces", async () => {
      const other = "deployments/default/web";
      const cluster = new Cluster().create(other).create(WEB).put(SECRET, encrypted("a")).remove(WEB);
      cluster.beginMistake().put(SECRET, encrypted("bad")).create(SET).remove(other, SET);
      assert.equal((await cluster.undo(`${cluster.from}`)).isComplete, true);
    });
  });

  it("makes no plan while kube-apiserver is still deleting the resources of a definition", async () => {
    const cluster = clusterWithOperator().beginMistake().mark(DEFINITION);
    const get = cluster.get.bind(cluster);
    cluster.get = (...args) => {
      cluster.get = get;
      cluster.remove(PROXY);
      return get(...args);
    };
    await assert.rejects(cluster.undoDeletions(), /still deleting the resources of proxies.example.com/);
    assert.deepEqual([(await cluster.undoDeletions()).isComplete, cluster.state()], [true, cluster.good]);
  });

  it("fails once kube-apiserver has finished, if it marks the restored resources of a definition again", async () => {
    const resources = [PROXY, `${PROXY}-2`];
    const cluster = clusterWithOperator()
      .create(resources[1]!)
      .beginMistake()
      .mark(DEFINITION, ...resources);
    const remaining = [...resources];
    cluster.time.sleep = async () => void cluster.mark(...remaining.splice(0, 1));
    await assert.rejects(
      cluster.undoDeletions(),
      /has deleted 2 restored resources of proxies.example.com again/,
    );
    assert.deepEqual([(await cluster.undoDeletions()).isComplete, cluster.state()], [true, cluster.good]);
  });

  it("scales a StatefulSet up again only together with the claims that scaling down has deleted", async () => {
    const claim = "persistentvolumeclaims/shop/data-db-0";
    const set = (replicas: number) => ({
      spec: { ...scaled(replicas).spec, volumeClaimTemplates: [{ metadata: { name: "data" } }] },
      status: { replicas },
    });
    const cluster = new Cluster().create(SET, set(1)).create(claim).beginMistake().update(SET, set(0));
    const ownerReferences = [{ apiVersion: "v1", kind: "Pod", name: "db-0", uid: "pod" }];
    cluster.update(claim, { metadata: { ownerReferences } }).remove(claim);
    assert.equal((await cluster.entries({ isDeletionsOnly: true })).ids.length, 1);
    for (const { isComplete, plan, steps } of [
      await cluster.undo(`${cluster.from}`),
      await cluster.undoDeletions(),
    ]) {
      assert.deepEqual([isComplete, plan.writeCount], [false, 0]);
      assert.match(steps[0]!.remark!, /without --deleted/);
    }
    const { isComplete, steps } = await cluster.undoPeriod();
    assert.deepEqual(
      [isComplete, steps[0]?.key, cluster.state()],
      [true, `/registry/${claim}`, cluster.good],
    );
  });

  it("is incomplete if Kubernetes has replaced a default ServiceAccount that had settings", async () => {
    const account = "serviceaccounts/shop/default";
    const results = [{}, { imagePullSecrets: [{ name: "registry" }] }].map(async (fields) => {
      const cluster = new Cluster().create(account, fields).beginMistake().remove(account).create(account);
      return (await cluster.undoDeletions()).isComplete;
    });
    assert.deepEqual(await Promise.all(results), [true, false]);
  });

  it("restores no StatefulSet whose claim stays deleted, or would be deleted with its pod", async () => {
    const claim = "persistentvolumeclaims/shop/data-db-0";
    const set = (replicas: number) => ({
      spec: { ...scaled(replicas).spec, volumeClaimTemplates: [{ metadata: { name: "data" } }] },
      status: { replicas: 1 },
    });
    const running = () => new Cluster().create(SET, set(2)).create(claim).beginMistake();
    const ownerReferences = [{ apiVersion: "v1", kind: "Pod", name: "db-0", uid: "pod" }];
    for (const cluster of [
      running().remove(SET, claim),
      running().update(SET, set(0)).update(claim, { metadata: { ownerReferences } }),
    ]) {
      const result = await cluster.undo(`${cluster.from}`);
      assert.deepEqual([result.isComplete, result.plan.writeCount], [false, 0]);
      assert.match(
        remarkOf(result, SET),
        cluster.valueAt(SET) ? /data-db-0.*--match '\*\/shop\/\*'/ : /data-db-0.*undo that deletion/,
      );
      assert.deepEqual([(await cluster.undoPeriod()).isComplete, cluster.state()], [true, cluster.good]);
    }
  });

  for (const order of ["before", "after"])
    it(`names every claim that was deleted ${order} a StatefulSet whose status counted fewer pods`, async () => {
      const claims = [0, 1, 2].map((ordinal) => `persistentvolumeclaims/shop/data-db-${ordinal}`);
      const spec = { replicas: 4, volumeClaimTemplates: [{ metadata: { name: "data" } }] };
      const cluster = new Cluster().create(SET, { spec, status: { replicas: 1 } });
      for (const claim of claims) cluster.create(claim);
      const deleted = order === "before" ? [...claims, SET] : [SET, ...claims];
      cluster.beginMistake().remove(...deleted);
      const undo = (...paths: string[]) =>
        cluster.undo(paths.map((path) => cluster.from + deleted.indexOf(path)).join());
      assert.match(remarkOf(await undo(SET), SET), /claims data-db-0, data-db-1, data-db-2 are deleted/);
      assert.deepEqual([(await undo(SET, claims[0]!)).isComplete, cluster.valueAt(SET)], [false, undefined]);
      assert.deepEqual([(await undo(...deleted)).isComplete, cluster.state()], [true, cluster.good]);
    });

  it("gives a Service no node port that another one took in a gap of the history", async () => {
    const withPort = (nodePort: number) => ({ spec: { ports: [{ nodePort }] } });
    const cluster = new Cluster().create(SERVICE, withPort(30080)).beginMistake();
    const [id] = (await cluster.update(SERVICE, withPort(30081)).entries()).ids;
    cluster.wait(3_600).create("services/specs/default/new", withPort(30080));
    cluster.gap = { from: cluster.revision, to: cluster.revision };
    const result = await cluster.undo(id);
    assert.deepEqual([result.isComplete, result.plan.writeCount], [false, 0]);
    assert.match(remarkOf(result, SERVICE), /node port 30080 now belongs to default\/new/);
  });

  it("restores a StatefulSet without the claims that only an earlier set of its name had", async () => {
    const [first, second] = [
      "persistentvolumeclaims/shop/data-db-0",
      "persistentvolumeclaims/shop/data-db-1",
    ];
    const spec = { replicas: 2, volumeClaimTemplates: [{ metadata: { name: "data" } }] };
    const cluster = new Cluster()
      .create(second)
      .remove(second)
      .create(SET, { spec, status: { replicas: 1 } });
    const { isComplete } = await cluster.create(first).beginMistake().remove(SET).undoDeletions();
    assert.deepEqual([isComplete, cluster.state()], [true, cluster.good]);
  });

  it("restores a Job that had not completed with a remark, and a completed one without", async () => {
    const remarks = [[], [{ type: "Failed" }], [{ type: "Complete" }]].map(async (conditions) => {
      const cluster = new Cluster().create(JOB, { status: { conditions } }).beginMistake().remove(JOB);
      const result = await cluster.undoDeletions();
      assert.deepEqual([cluster.state(), result.isComplete], [cluster.good, true]);
      return /create a new Job/.test(remarkOf(result, JOB));
    });
    assert.deepEqual(await Promise.all(remarks), [true, true, false]);
  });

  it("finds an owner outside the plan by the names in its definition", async () => {
    const owner = "example.com/octopodes/shop/paul";
    const cluster = new Cluster()
      .create("apiextensions.k8s.io/customresourcedefinitions/octopodes.example.com", {
        spec: { names: { kind: "Octopus" } },
      })
      .create(owner, { apiVersion: "example.com/v1", kind: "Octopus" })
      .createOwned(SETTINGS, owner);
    const { isComplete } = await cluster.beginMistake().remove(SETTINGS).undoDeletions();
    assert.deepEqual([isComplete, cluster.state()], [true, cluster.good]);
  });

  describe("with a claim that was created again", () => {
    const rows: Record<string, [RegExp, (cluster: Cluster) => Cluster]> = {
      retained: [
        /old volume disk is Released with the reclaim policy Retain/,
        (cluster) => cluster.update(VOLUME, { status: { phase: "Released" } }),
      ],
      erased: [
        /old volume disk is gone/,
        (cluster) =>
          cluster
            .update(VOLUME, { spec: { persistentVolumeReclaimPolicy: "Delete" } })
            .mark(VOLUME)
            .remove(VOLUME),
      ],
      taken: [
        /old volume disk belongs to the claim other/,
        (cluster) => cluster.update(VOLUME, { spec: { claimRef: { name: "other", uid: "other" } } }),
      ],
    };
    for (const [state, [remark, change]] of Object.entries(rows))
      it(`names its old volume if that is ${state}`, async () => {
        const cluster = change(withVolume("Retain").beginMistake().remove(CLAIM)).create(CLAIM);
        assert.match(remarkOf(await cluster.undo(`${cluster.from}`), CLAIM), remark);
      });
  });

  describe("with a ServiceAccount and its token", () => {
    const ACCOUNT = "serviceaccounts/shop/ci";
    function withToken(): Cluster {
      const cluster = new Cluster().create(ACCOUNT);
      const annotations = {
        "kubernetes.io/service-account.name": "ci",
        "kubernetes.io/service-account.uid": cluster.objectAt(ACCOUNT).metadata.uid,
      };
      return cluster.create(SECRET, {
        type: "kubernetes.io/service-account-token",
        metadata: { annotations },
      });
    }

    for (const isEncrypted of [false, true])
      it(`restores both from one entry if the token is ${isEncrypted ? "encrypted" : "readable"}`, async () => {
        const cluster = isEncrypted ? new Cluster().create(ACCOUNT).put(SECRET, encrypted("a")) : withToken();
        const { ids } = await cluster.beginMistake().remove(ACCOUNT, SECRET).entries();
        const { isComplete } = await cluster.undo(ids[0]);
        assert.deepEqual([ids.length, isComplete, cluster.state()], [1, true, cluster.good]);
      });

    it("restores no token for an account that was created again", async () => {
      const result = await withToken().beginMistake().remove(ACCOUNT, SECRET).create(ACCOUNT).undoDeletions();
      assert.equal(result.plan.writeCount, 0);
      assert.match(remarkOf(result, SECRET), /would delete this token/);
    });
  });

  for (const isEncrypted of [false, true])
    describe(`with the ${isEncrypted ? "encrypted" : "readable"} records of a Helm release`, () => {
      const record = (number: number, name = "shop") => `secrets/shop/sh.helm.release.v1.${name}.v${number}`;
      function add(cluster: Cluster, ...paths: string[]): Cluster {
        for (const path of paths)
          if (isEncrypted) cluster.put(path, encrypted(`${cluster.revision}`));
          else cluster.create(path);
        return cluster;
      }
      const old = [record(8), record(9)];
      const uninstalled = () =>
        add(new Cluster(), ...old)
          .beginMistake()
          .remove(...old);

      it("lists their deletion as one entry, which restores them all", async () => {
        const cluster = uninstalled();
        const { ids } = await cluster.entries();
        await cluster.undo(ids[0]);
        assert.deepEqual([ids.length, cluster.state()], [1, cluster.good]);
      });

      for (const number of [1, 8])
        it(`restores none if a new installation has the revision ${number}`, async () => {
          const { plan, isComplete } = await add(uninstalled(), record(number)).undoDeletions({
            overwrites: true,
          });
          assert.deepEqual([plan.writeCount, isComplete], [0, false]);
        });

      it("restores them although a release with a longer name was installed", async () => {
        const { plan, isComplete } = await add(uninstalled(), record(1, "shop.v2")).undoDeletions();
        assert.deepEqual([plan.writeCount, isComplete], [2, true]);
      });

      it("restores the rest after an earlier undo has restored a part", async () => {
        const cluster = uninstalled();
        await cluster.undoPeriod({}, { prefixes: bytes(cluster.prefix + record(8)) });
        assert.equal(cluster.valueAt(record(9)), undefined);
        await cluster.undo(`${cluster.from + 1}`);
        assert.deepEqual(cluster.state(), cluster.good);
      });

      it("is complete without a record that an upgrade has pruned", async () => {
        const cluster = add(new Cluster(), ...old)
          .create(SETTINGS)
          .beginMistake()
          .remove(record(8), SETTINGS);
        const { plan, isComplete } = await add(cluster, record(10)).undoDeletions();
        assert.deepEqual([plan.writeCount, isComplete], [1, true]);
      });
    });

  it("writes the claims that a StatefulSet owns only after it, and not without it", async () => {
    const claims = [0, 1].map((ordinal) => `persistentvolumeclaims/shop/data-db-${ordinal}`);
    const spec = { replicas: 2, volumeClaimTemplates: [{ metadata: { name: "data" } }] };
    const running = () =>
      new Cluster()
        .create(SET, { apiVersion: "apps/v1", kind: "StatefulSet", spec, status: { replicas: 2 } })
        .createOwned(claims[0]!, SET)
        .createOwned(claims[1]!, SET);
    const { steps, isComplete } = await running()
      .beginMistake()
      .remove(SET, ...claims)
      .undoDeletions();
    assert.deepEqual([isComplete, steps[0]?.key], [true, `/registry/${SET}`]);
    const { plan } = await running()
      .remove(claims[1]!)
      .beginMistake()
      .remove(SET, claims[0]!)
      .undoDeletions();
    assert.equal(plan.writeCount, 0);
  });

  it("treats a manifest as a plain key under a prefix that has no default namespace", async () => {
    const cluster = new Cluster("/backup/").remove("namespaces/default").beginMistake().create(SETTINGS);
    assert.deepEqual([(await cluster.undoPeriod()).isComplete, cluster.state()], [true, cluster.good]);
    const { steps } = await cluster.beginMistake().put(SECRET, encrypted("a")).undoPeriod();
    assert.equal(steps[0]?.action, "kept");
  });
});
