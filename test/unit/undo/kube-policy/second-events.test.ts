/** Undo after a second event: a redeployment, another deletion, first aid, or an erasure. */

import assert from "node:assert/strict";
import type { UndoError } from "../../../../src/history/index.ts";
import { caveatText, ofKind, parseIds } from "../../../../src/undo/index.ts";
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
const record = (number: number) => `secrets/shop/sh.helm.release.v1.shop.v${number}`;

type Result = Awaited<ReturnType<Cluster["undo"]>>;

const remarkOf = ({ steps }: Result, path: string) =>
  steps.find(({ key }) => key.endsWith(path))?.remark ?? "";
const readingsOf = ({ caveats }: Result) =>
  ofKind(caveats, "ambiguous").flatMap((caveat) =>
    caveat.readings.map((reading, index) => ({ ...reading, ...caveatText(caveat).advice![index] })),
  );

/** Runs the printed command of a reading. */
function follow(cluster: Cluster, result: Result, index: number): Promise<Result> {
  const [name, ids, ...words] = readingsOf(result)[index].command;
  assert.deepEqual([name, words.at(-1)], ["undo", ["--deleted"]]);
  const prefixes = words.flatMap((word) => word.key ?? []);
  return cluster.undo({ ids: parseIds(ids), filter: { prefixes, isDeletionsOnly: true } });
}

function addVolume(cluster: Cluster, name: string, policy: string): Cluster {
  cluster.create(CLAIM, { spec: { volumeName: name } });
  const claimRef = { namespace: "shop", ...cluster.objectAt(CLAIM).metadata };
  return cluster.create(`persistentvolumes/${name}`, {
    metadata: { finalizers: ["protection"], annotations: { note: "Delete" } },
    spec: { persistentVolumeReclaimPolicy: policy, claimRef },
  });
}

function updateVolume(cluster: Cluster, spec: object): Cluster {
  return cluster.update(VOLUME, { spec: { ...cluster.objectAt(VOLUME).spec, ...spec } });
}

describe("An undo of two deleted objects of one name", () => {
  const install =
    (...paths: string[]) =>
    (cluster: Cluster) => {
      for (const path of paths) cluster.create(path);
    };
  const seal =
    (...paths: string[]) =>
    (cluster: Cluster) => {
      for (const path of paths) cluster.put(path, encrypted(`${cluster.revision}`));
    };
  const owned = (cluster: Cluster) => cluster.create(WEB).createOwned(SETTINGS, WEB);
  const rows: Record<string, ((cluster: Cluster) => unknown)[]> = {
    "a claim": [install(CLAIM), install(CLAIM)],
    "three claims": [install(CLAIM), install(CLAIM), install(CLAIM)],
    "an encrypted Secret": [seal(SECRET), seal(SECRET)],
    "an owner with its dependent": [owned, owned],
    "an owner of which only the first had a dependent": [owned, install(WEB)],
    "a namespace with other objects": [
      install("namespaces/a", "configmaps/a/x"),
      install("namespaces/a", "configmaps/a/y"),
    ],
    "a Helm release": [install(record(1), record(2), CLAIM), install(record(1), CLAIM)],
    "a Helm release whose second installation has more records": [
      seal(record(1)),
      seal(record(1), record(2)),
    ],
    "a Helm release whose installations share no record": [seal(record(8), record(9)), seal(record(1))],
  };
  for (const [what, installations] of Object.entries(rows))
    for (const chosen of installations.keys())
      it(`restores only the rest for ${what}, and the command ${chosen + 1} restores its reading`, async () => {
        const cluster = new Cluster().create("configmaps/default/rest");
        const rest = cluster.state();
        const states = installations.map((deploy, index) => {
          const { revision } = cluster;
          deploy(cluster);
          const state = { ...cluster.state(), ...rest };
          const paths = cluster.changes.slice(revision).map(({ key }) => key.slice(cluster.prefix.length));
          if (index === 0) cluster.beginMistake().remove("configmaps/default/rest");
          cluster.remove(...paths.reverse()).wait(60);
          return state;
        });
        const result = await cluster.undoDeletions({ overwrites: true });
        assert.deepEqual(
          [cluster.state(), result.isComplete, readingsOf(result).length],
          [rest, false, states.length],
        );
        const { isComplete } = await follow(cluster, result, chosen);
        assert.deepEqual([cluster.state(), isComplete], [states[chosen], true]);
      });

  for (const [container, folder] of [
    ["namespaces/a", "configmaps/a/"],
    [DEFINITION, "example.com/proxies/shop/"],
  ])
    for (const chosen of [0, 1])
      it(`keeps the contents of ${container} out without a default namespace, until the command ${chosen + 1} runs`, async () => {
        const cluster = new Cluster().remove("namespaces/default");
        const paths = [`${folder}first`, `${folder}second`];
        for (const path of paths) {
          cluster.create(container).create(path);
          if (path === paths[0]) cluster.beginMistake();
          cluster.mark(container).remove(path).remove(container).wait(60);
        }
        const present = () => paths.filter((path) => cluster.valueAt(path));
        const result = await cluster.undoDeletions();
        assert.deepEqual(present(), []);
        assert.match(remarkOf(result, paths[0]), /was deleted several times/);
        await follow(cluster, result, chosen);
        assert.deepEqual(present(), [paths[chosen]]);
      });

  it("tells the dependents of both owners that they wait for the choice", async () => {
    const type = { apiVersion: "apps/v1", kind: "Deployment" };
    const cluster = new Cluster()
      .create(WEB, type)
      .createOwned(SETTINGS, WEB)
      .beginMistake()
      .remove(WEB, SETTINGS);
    const result = await cluster
      .create(WEB, type)
      .createOwned(SECRET, WEB)
      .remove(WEB, SECRET)
      .undoDeletions();
    for (const path of [SETTINGS, SECRET])
      assert.match(remarkOf(result, path), /^its owner was deleted several/);
    assert.doesNotMatch(remarkOf(result, WEB), /Helm/);
  });

  it("separates the readings of names whose deletions are interleaved", async () => {
    const cluster = new Cluster().create(CLAIM).create(WEB).beginMistake();
    cluster.remove(CLAIM).create(CLAIM).mark(WEB).remove(CLAIM, WEB).create(WEB).remove(WEB);
    await follow(cluster, await cluster.undoDeletions(), 0);
    assert.deepEqual(cluster.state(), cluster.good);
  });

  it("restores the first of two dependents that one deletion took along", async () => {
    const cluster = clusterWithOperator().beginMistake().mark(SET).remove(SECRET);
    cluster.createOwned(SECRET, SET).remove(SECRET, SET);
    await follow(
      cluster,
      await cluster.undo((await cluster.entries({ isDeletionsOnly: true })).ids.at(-1)),
      0,
    );
    assert.deepEqual(cluster.state(), cluster.good);
  });

  it("suggests only the IDs that were given", async () => {
    const cluster = new Cluster().create(CLAIM).create(WEB).beginMistake().remove(CLAIM, WEB);
    const [second, , first] = (await cluster.create(CLAIM).remove(CLAIM).entries({ isDeletionsOnly: true }))
      .ids;
    const result = await cluster.undo(`${first},${second}`);
    assert.deepEqual(
      readingsOf(result).map(({ command }) => command[1]),
      [first, second],
    );
  });

  it("restores the first if the creation of the second is undone too", async () => {
    const cluster = new Cluster().create(CLAIM).beginMistake().remove(CLAIM).create(CLAIM).remove(CLAIM);
    assert.deepEqual([(await cluster.undoPeriod()).isComplete, cluster.state()], [true, cluster.good]);
  });

  it("does not count pods, and what controllers replace", async () => {
    const [cron, account] = ["cronjobs/shop/report", "serviceaccounts/shop/default"];
    const cluster = new Cluster().create(cron).create(SETTINGS).beginMistake().remove(SETTINGS);
    for (const _ of [1, 2])
      cluster.createOwned(JOB, cron).createOwned(POD, JOB).create(account).remove(JOB, POD, account);
    const result = await cluster.undoDeletions();
    assert.deepEqual([result.isComplete, readingsOf(result)], [true, []]);
  });

  describe("if the second is an empty claim", () => {
    function deletedTwice(): Cluster {
      const cluster = addVolume(new Cluster(), "disk", "Retain").beginMistake().remove(CLAIM);
      const empty = "persistentvolumes/empty";
      return addVolume(cluster, "empty", "Delete").remove(CLAIM).mark(empty).remove(empty);
    }

    it("names both volumes, and advises no backup", async () => {
      const result = await deletedTwice().undoDeletions();
      assert.match(remarkOf(result, CLAIM), /disk is Released.*empty is gone/);
      assert.doesNotMatch(result.steps.map(({ remark }) => remark).join(), /backup/);
    });

    it("names the retained volume if only the second deletion is chosen", async () => {
      const cluster = deletedTwice();
      const remark = remarkOf(await cluster.undo(`${cluster.revision - 2}`), CLAIM);
      assert.match(remark, /retained volume disk/);
      assert.doesNotMatch(remark, /backup/);
    });

    it("has nothing to say about the claim once the first is back", async () => {
      const cluster = deletedTwice();
      await cluster.undo(`${cluster.from}`);
      const result = await cluster.undoDeletions();
      assert.deepEqual(
        [cluster.state(), remarkOf(result, CLAIM), readingsOf(result)],
        [cluster.good, "", []],
      );
    });
  });
});

describe("An undo of a namespace by its name", () => {
  const undo = (cluster: Cluster) => cluster.undo({ namespace: "shop", filter: {} });
  const deleted = () =>
    new Cluster().create(SETTINGS).beginMistake().mark(NAMESPACE).remove(SETTINGS, NAMESPACE);
  const deleteAgain = (cluster: Cluster) => cluster.mark(NAMESPACE).remove(NAMESPACE);

  it("writes nothing if another one of that name was deleted in the day before, and has the ID of each", async () => {
    const cluster = deleteAgain(deleted().wait(86_000).create(NAMESPACE));
    const { revision } = cluster;
    const { problem } = await undo(cluster).then(assert.fail, (error: UndoError) => error);
    assert.deepEqual([problem.deletions.length, cluster.revision], [2, revision]);
    await cluster.undo(problem.deletions[0].id);
    assert.deepEqual(cluster.state(), cluster.good);
  });

  it("restores the latest if the other deletion is older, or was of the same namespace", async () => {
    const restored = deleted();
    await undo(restored);
    for (const cluster of [deleted().wait(87_000).create(NAMESPACE), restored]) {
      const latest = cluster.valueAt(NAMESPACE);
      await undo(deleteAgain(cluster));
      assert.equal(cluster.valueAt(NAMESPACE), latest);
    }
  });

  it("is incomplete as long as an object that was deleted just before stays out", async () => {
    const cluster = new Cluster()
      .create(SETTINGS)
      .beginMistake()
      .remove(SETTINGS)
      .mark(NAMESPACE)
      .remove(NAMESPACE);
    assert.equal((await undo(cluster)).isComplete, false);
    await cluster.undo(`${cluster.from}`);
    assert.equal((await undo(cluster)).isComplete, true);
  });
});

describe("An undo of a claim's deletion", () => {
  const deleted = () => addVolume(new Cluster(), "disk", "Retain").beginMistake().remove(CLAIM);
  for (const [what, change] of Object.entries({
    "refers to another claim": (cluster: Cluster) =>
      updateVolume(cluster, { claimRef: { name: "other", uid: "other" } }),
    "was deleted much later": (cluster: Cluster) => cluster.wait(3_600).mark(VOLUME).remove(VOLUME),
  }))
    it(`advises no backup if its retained volume ${what}`, async () => {
      const cluster = change(deleted());
      const result = await cluster.undo(`${cluster.from}`);
      assert.match(remarkOf(result, CLAIM), /its volume disk/);
      assert.deepEqual([/backup/.test(remarkOf(result, CLAIM)), result.isComplete], [false, false]);
    });
});

describe("An undo after first aid for a volume", () => {
  const retain = (cluster: Cluster) => updateVolume(cluster, { persistentVolumeReclaimPolicy: "Retain" });

  for (const removed of [[], [CLAIM, VOLUME]])
    it(`restores a ${removed.length > 0 ? "removed" : "terminating"} volume with Retain, and changes nothing else`, async () => {
      const cluster = addVolume(new Cluster(), "disk", "Delete").beginMistake();
      const expected = cluster.objectAt(VOLUME);
      expected.spec.persistentVolumeReclaimPolicy = "Retain";
      retain(cluster.mark(CLAIM, VOLUME)).remove(...removed);
      for (const _ of ["first", "again"])
        assert.deepEqual(
          [(await cluster.undoDeletions()).isComplete, cluster.objectAt(VOLUME)],
          [true, expected],
        );
    });

  it("does not take back the first aid in a period or a rollback", async () => {
    const cluster = retain(addVolume(new Cluster(), "disk", "Delete").beginMistake());
    assert.equal((await cluster.rollbackSteps())[0].action, "kept");
    assert.equal((await cluster.undoPeriod({ overwrites: true })).plan.writeCount, 0);
  });

  it("keeps first aid that follows the plan", async () => {
    const cluster = addVolume(new Cluster(), "disk", "Delete").beginMistake().mark(VOLUME);
    const { commit } = cluster;
    cluster.commit = (...args) => {
      cluster.commit = commit;
      return retain(cluster).commit(...args);
    };
    assert.equal((await cluster.undoDeletions()).isComplete, false);
    assert.equal(cluster.objectAt(VOLUME).spec.persistentVolumeReclaimPolicy, "Retain");
  });
});

describe("An undo under a definition that was installed again", () => {
  const defining = (...names: string[]) => ({
    spec: { versions: names.map((name) => ({ name })) },
    status: { storedVersions: names },
  });
  for (const isEncrypted of [false, true])
    for (const [versions, isRestored] of [
      [["v1"], false],
      [["v1", "v1alpha1"], true],
    ] as const)
      it(`${isRestored ? "restores" : "keeps out"} ${isEncrypted ? "an encrypted" : "a"} resource in v1alpha1 if it has ${versions}`, async () => {
        const cluster = new Cluster().create(DEFINITION, defining("v1alpha1"));
        if (isEncrypted) cluster.put(PROXY, encrypted("a"));
        else cluster.create(PROXY, { apiVersion: "example.com/v1alpha1" });
        cluster
          .beginMistake()
          .mark(DEFINITION)
          .remove(PROXY, DEFINITION)
          .create(DEFINITION, defining(...versions));
        const result = await cluster.undo(`${cluster.from}`);
        assert.equal(cluster.valueAt(PROXY) !== undefined, isRestored);
        assert.equal(/no longer has the version v1alpha1/.test(remarkOf(result, PROXY)), !isRestored);
      });
});

describe("An undo of a finished Job with a time to live", () => {
  const time = "2026-01-01T00:00:00Z";
  const statuses = {
    completed: { completionTime: time },
    failed: { conditions: [{ type: "Failed", lastTransitionTime: time }] },
  };
  for (const [result, status] of Object.entries(statuses))
    for (const [seconds, isRestored] of [
      [60, true],
      [600, false],
    ] as const)
      it(`${isRestored ? "restores" : "leaves out"} a ${result} one that was deleted after ${seconds} of 600 s`, async () => {
        const cluster = new Cluster().create(JOB, { spec: { ttlSecondsAfterFinished: 600 }, status });
        const { isComplete } = await cluster
          .wait(seconds)
          .beginMistake()
          .mark(JOB)
          .remove(JOB)
          .undoDeletions();
        assert.deepEqual([cluster.valueAt(JOB) !== undefined, isComplete], [isRestored, true]);
      });
});

describe("An undo with merges", () => {
  it("says that they do not apply to the conflict of an object", async () => {
    const cluster = new Cluster()
      .create(SETTINGS)
      .beginMistake()
      .update(SETTINGS, { a: 1 })
      .update(SETTINGS, { b: 1 });
    assert.match(
      remarkOf(await cluster.undo(`${cluster.from}`, { merges: true }), SETTINGS),
      /--merge does not apply/,
    );
  });
});

describe("An undo of an unreadable object", () => {
  for (const value of ["\x01\x02", "\xc3\x28"])
    it(`never deletes one with the unknown encoding ${JSON.stringify(value)}`, async () => {
      const { steps } = await new Cluster().beginMistake().put(SECRET, value).undoPeriod();
      assert.equal(steps[0].action, "kept");
    });

  it("treats UTF-8 text, and a binary value under another prefix, as a plain key", async () => {
    const cluster = new Cluster()
      .beginMistake()
      .put(SECRET, "\xc3\xbc")
      .write("0 kube /other/secrets/shop/a=\x01");
    await cluster.undoPeriod({}, { prefixes: bytes("/") });
    assert.deepEqual(cluster.state(), cluster.good);
  });

  const updated = () => new Cluster().create(SETTINGS).put(SECRET, "\x01a").wait(3_600).put(SECRET, "\x01b");

  it("restores one whose last update was more than ten minutes before its removal", async () => {
    const cluster = updated().wait(601).beginMistake().remove(SECRET);
    assert.deepEqual([(await cluster.undoDeletions()).isComplete, cluster.state()], [true, cluster.good]);
  });

  for (const [what, make] of Object.entries({
    "before the period": () => updated().wait(599).beginMistake().remove(SECRET, SETTINGS),
    "while its namespace was terminating": () =>
      new Cluster()
        .create(SETTINGS)
        .put(SECRET, "\x01a")
        .beginMistake()
        .mark(NAMESPACE)
        .put(SECRET, "\x01b")
        .remove(SECRET, SETTINGS, NAMESPACE),
  }))
    it(`keeps out one that was updated ${what}, and has a command for each version`, async () => {
      const cluster = make();
      const result = await cluster.undoDeletions();
      assert.deepEqual([result.isComplete, cluster.valueAt(SECRET)], [false, undefined]);
      assert.ok(cluster.valueAt(SETTINGS));
      const versions = readingsOf(result).map(({ revision }) => cluster.changes[revision - 1].after?.value);
      assert.deepEqual(versions, ["\x01a", "\x01b"]);
    });

  it("restores no record of a Helm release whose newest one is erased", async () => {
    const cluster = new Cluster().create(record(1)).create(record(2));
    Object.assign(cluster.changes.at(-1)!.after!, { value: "", isThinned: true, isErased: true });
    const result = await cluster.beginMistake().remove(record(1), record(2)).undoDeletions();
    assert.deepEqual([result.plan.writeCount, result.isComplete], [0, false]);
    assert.match(remarkOf(result, record(2)), /erased/);
  });
});
