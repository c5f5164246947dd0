/**
 * Makes the mistakes of docs/operations/undo-kubernetes.md on a real cluster, and undoes each with the runbook's command.
 * The expected state is always the one that kubectl showed before the mistake. The last tests check all earlier incidents.
 */
import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { prefix } from "../../../src/client/index.ts";
import type { Program } from "../../support/harness/program.ts";
import { assertDecoderMatchesKubectl } from "../../support/kubernetes-decoder.ts";
import { permissiveDefinition } from "../deploy/chart.ts";
import { ArgoCd } from "../deploy/kubernetes/argo-cd.ts";
import { apply, eventually, kubectl } from "../deploy/kubernetes/kubectl.ts";
import { control } from "../deploy/kubernetes/local-cluster.ts";
import { run } from "../deploy/tools.ts";
import { connectToStore, enterPath, isOnEtcd } from "./cluster.ts";
import {
  CHART_FOLDER,
  type Contents,
  changeStatuses,
  contentsOf,
  Namespace,
  uniqueName,
  untilGarbageIsCollected,
  volumeFiles,
} from "./namespace.ts";
import {
  attempt,
  commandOf,
  commandsIn,
  runBlock,
  start,
  suggestions,
  undo,
  undoOnTerminal,
} from "./runbook.ts";

/** Time for which restored objects must stay, and within which the controllers must recover from a killed undo. */
const TWO_MINUTES_MS = 120_000;
const ROTATION_AGE_MS = 60_000;
/** Time to wait for the start of a period, which is a whole second because commit times have steps of a second. It excludes the setup. */
const PERIOD_MARGIN_MS = 2_000;
const LARGE_OBJECT_COUNT = 2_000;
const CASCADE_TRIALS = 10;
const EXIT_USAGE = 2;
const EXIT_CONFLICT = 6;
const PAUSE = "--pause-controllers";

/** Returns the command of the runbook for the changes from now on. */
async function periodCommand(name = "undo-period", examples = {}): Promise<string> {
  const nextSecond = new Date(new Date().setMilliseconds(1_000));
  const command = commandOf(name, { ...examples, "10m": nextSecond.toISOString() });
  await sleep(PERIOD_MARGIN_MS);
  return command;
}

const namespaceCommand = ({ name }: Namespace): string => commandOf("undo-namespace", { shop: name });

/** Finds the latest deletion of an object in the log, and returns the command that undoes it. */
async function deletionCommand(path: string): Promise<string> {
  const { stdout } = await attempt(commandOf("find-deletion", {}));
  const line = stdout.split("\n").find((each) => each.includes(path)) ?? assert.fail(stdout);
  return commandOf("undo-deletion", { $ID: line.split("\t")[0]! });
}

/** Finds the apply of the greeting "wrong" by its diff, and returns the command that undoes it. */
async function editCommand({ name }: Namespace): Promise<string> {
  const { stdout } = await attempt(commandOf("find-edit", { shop: name }));
  const entry =
    stdout.split(/^(?=\d)/m).find((each) => /^\s*\+ +value: wrong$/m.test(each)) ?? assert.fail(stdout);
  return commandOf("undo-edit", { $ID: entry.split(/\s/)[0]! });
}

/** Creates a token for the ServiceAccount `ci`, and waits until Kubernetes has filled it in. */
async function addToken(namespace: Namespace): Promise<void> {
  const metadata = { name: "ci-token", annotations: { "kubernetes.io/service-account.name": "ci" } };
  await namespace.apply([
    { apiVersion: "v1", kind: "Secret", type: "kubernetes.io/service-account-token", metadata },
  ]);
  await namespace.kubectl("wait secret/ci-token --for=jsonpath={.data.token}");
}

/** Waits until Kubernetes has compacted every revision so far, so that only the change log has the mistake. */
async function untilCompacted(): Promise<void> {
  const { revision } = JSON.parse(await run("etcdctl", "get", "any", "--write-out=json")).header;
  await eventually(() => assert.rejects(run("etcdctl", "get", "any", `--rev=${revision}`), /compacted/));
}

const leaseHolder = (): Promise<string> =>
  kubectl(
    "get",
    "--namespace=kube-system",
    "lease/kube-controller-manager",
    "--output=jsonpath={.spec.holderIdentity}",
  );

/** Kills an undo, and checks that the controllers work again within two minutes. */
async function killDuringPause(program: Program): Promise<void> {
  assert.equal(await program.kill(), "SIGKILL", program.describe());
  const startMs = performance.now();
  // The old leader may work for some more seconds, so the garbage is created after the election.
  await eventually(async () => assert.match(await leaseHolder(), /^control_/));
  await untilGarbageIsCollected();
  const elapsedMs = Math.round(performance.now() - startMs);
  console.log(`      the controllers worked ${elapsedMs} ms after the kill`);
  assert.ok(elapsedMs < TWO_MINUTES_MS);
}

/** Compares the names first, because the difference of the objects would be long. */
function assertContents(actual: Contents, expected: Contents): void {
  assert.deepEqual(Object.keys(actual).sort(), Object.keys(expected).sort());
  for (const name of Object.keys(expected))
    assert.deepEqual({ [name]: actual[name] }, { [name]: expected[name] });
}

function assertVolumesHaveData(): void {
  for (const [name, file] of volumeFiles) assert.equal(readFileSync(file, "utf8"), name);
}

describe(`The undo runbook for Kubernetes on ${isOnEtcd() ? "etcd" : "MetaStore"}`, function () {
  this.timeout(1_800_000);
  const bystander = new Namespace("bystander");
  /** The checks that are repeated two minutes after the last undo. */
  const laterChecks: (() => Promise<void>)[] = [];

  async function checkNowAndLater(check: () => Promise<void>): Promise<void> {
    await check();
    laterChecks.push(check);
  }

  async function assertRestored(namespace: Namespace, expected: Contents): Promise<void> {
    await checkNowAndLater(async () => {
      assertContents(await namespace.contents(), expected);
      await namespace.untilServing();
    });
  }

  /** Runs `action`, lets the controllers react, and checks that neither the bystander nor a volume is affected. */
  async function assertHarmless<T>(action: () => Promise<T>): Promise<T> {
    const [contents, pods] = [await bystander.contents(), await bystander.pods()];
    const result = await action();
    await untilGarbageIsCollected();
    assertContents(await bystander.contents(), contents);
    assert.equal(await bystander.pods(), pods);
    assertVolumesHaveData();
    return result;
  }

  /** Runs an undo on a terminal, and changes the statuses of its objects while the question is open. */
  function undoAmidUpdates(command: string, status = 0): Promise<string> {
    return assertHarmless(() => undoOnTerminal(command, status, changeStatuses));
  }

  /** Runs an undo after an unrelated rollout and restart, which delete pods and an old ReplicaSet in the same period. */
  async function undoAfterOtherWork(command: string, status = 0): Promise<string> {
    const greeting = uniqueName("hello");
    await bystander.kubectl(`set env deployment/web GREETING=${greeting}`);
    await bystander.kubectl("delete pod db-0");
    await bystander.untilRolledOut(greeting);
    await bystander.untilCount("replicasets", 2);
    return undoAmidUpdates(command, status);
  }

  /** Runs a suggested command, and accepts whatever it would ask. The product may reject the command, but must understand it. */
  async function followSuggestion(command: string): Promise<void> {
    const isPlan = /^metastore (undo|rollback|resume)/.test(command);
    const flags = ["--yes", PAUSE].filter((flag) => isPlan && !command.includes(flag));
    const program = await assertHarmless(() => attempt([command, ...flags].join(" ")));
    console.log(`      exit code ${program.status}: ${command}`);
    // The plan of a finished undo no longer exists, which resume reports as a usage error.
    if (!command.startsWith("metastore resume"))
      assert.notEqual(program.status, EXIT_USAGE, program.describe());
  }

  before(() => bystander.deploy("Delete"));

  // Mocha's own report comes only at the end, when the cluster can no longer be inspected.
  afterEach(function () {
    if (this.currentTest?.err) console.log(this.currentTest.err.stack);
  });

  it("restores a namespace, with the new value of a Secret that was rotated a minute earlier [core]", async () => {
    const shop = await new Namespace("shop").deploy("Retain");
    await shop.kubectl('patch secret password --patch={"stringData":{"password":"rotated"}}');
    const expected = await shop.contents();
    await sleep(ROTATION_AGE_MS);
    await kubectl("delete", "namespace", shop.name);
    await untilCompacted();

    const { output: log } = await attempt(commandOf("find-deletion", {}));
    assert.equal(log.match(new RegExp(`deleted.*${shop.name}`, "g"))?.length, 1, log);
    await undo(namespaceCommand(shop).replace(PAUSE, ""), EXIT_CONFLICT);
    await assert.rejects(kubectl("get", "namespace", shop.name), /NotFound/);
    await undoAfterOtherWork(namespaceCommand(shop));
    await assertRestored(shop, expected);
  });

  it("cancels the deletion of a claim and a volume that a pod still uses", async () => {
    const shop = await new Namespace("claim").deploy("Delete");
    const [expected, volume] = [await shop.contents(), await contentsOf("pv", shop.volume)];
    const command = await periodCommand();
    await shop.kubectl(`delete pvc/data pv/${shop.volume} --wait=false`);

    await undoAfterOtherWork(command);
    await shop.kubectl("delete pod db-0");
    await assertRestored(shop, expected);
    await checkNowAndLater(async () => assertContents(await contentsOf("pv", shop.volume), volume));
  });

  it("keeps the first aid that a terminating volume has got", async () => {
    const shop = await new Namespace("retain").deploy("Delete");
    const expected = await shop.contents();
    await runBlock("retain-volumes", { shop: shop.name });
    const retained = await contentsOf("pv", shop.volume);
    await kubectl("patch", "pv", shop.volume, '--patch={"spec":{"persistentVolumeReclaimPolicy":"Delete"}}');
    const command = await periodCommand();
    await shop.kubectl(`delete pvc/data pv/${shop.volume} --wait=false`);
    await runBlock("retain-volumes", { shop: shop.name });

    await undoAmidUpdates(command);
    await assertRestored(shop, expected);
    await checkNowAndLater(async () => assertContents(await contentsOf("pv", shop.volume), retained));
  });

  it("restores an uninstalled Helm release, which can then be upgraded [core]", async () => {
    const shop = new Namespace("helm");
    await shop.deploy("Retain", () => shop.helm("install", "shop", CHART_FOLDER));
    await shop.helm("upgrade", "shop", CHART_FOLDER, "--set=greeting=second");
    await shop.untilRolledOut("second");
    const expected = await shop.contents();
    const command = await periodCommand();
    await shop.helm("uninstall", "shop");
    await shop.untilCount("all,pvc", 0);

    await undoAfterOtherWork(command);
    await assertRestored(shop, expected);
    laterChecks.push(async () => {
      await shop.helm("upgrade", "shop", CHART_FOLDER, "--set=greeting=third");
      await shop.untilRolledOut("third");
    });
  });

  it("restores a CRD with its resources and their dependents from one entry of the log [core]", async () => {
    const chains = await new Namespace("crd").deployChains();
    const [expected, definition] = [await chains.contents(), await contentsOf("crd", chains.definition)];
    await kubectl("delete", "crd", chains.definition);
    await chains.untilCount("all,secrets", 0);
    await untilCompacted();

    await undoAfterOtherWork(await deletionCommand(chains.definition));
    await assertRestored(chains, expected);
    await checkNowAndLater(async () =>
      assertContents(await contentsOf("crd", chains.definition), definition),
    );
    await chains.untilChainsRun();
  });

  it("restores the objects of delete all --all, and a Secret that was rotated earlier in the period", async () => {
    const shop = await new Namespace("all").deploy("Delete");
    const command = await periodCommand();
    await shop.kubectl('patch secret password --patch={"stringData":{"password":"rotated"}}');
    const expected = await shop.contents();
    await sleep(ROTATION_AGE_MS);
    await shop.kubectl("delete all,secrets --all");
    await shop.untilCount("all", 0);

    await undoAfterOtherWork(command);
    await assertRestored(shop, expected);
  });

  it("restores the objects of a foreground prune", async () => {
    const shop = await new Namespace("prune").deploy("Retain");
    const expected = await shop.contents();
    const command = await periodCommand();
    await shop.kubectl(
      "delete --cascade=foreground deploy/web sts/db job/migrate svc/web svc/db pvc/data cm/app-config secret/password",
    );

    await undoAfterOtherWork(command);
    await assertRestored(shop, expected);
  });

  it("restores the access that a cluster-admin binding gave", async () => {
    const name = uniqueName("admin");
    await kubectl("create", "clusterrolebinding", name, "--clusterrole=cluster-admin", `--user=${name}`);
    const expected = await contentsOf("clusterrolebinding", name);
    const readAsUser = () => contentsOf("clusterrolebinding", name, `--as=${name}`);
    const command = await periodCommand();
    await kubectl("delete", "clusterrolebinding", name);
    await eventually(() => assert.rejects(readAsUser(), /Forbidden/));

    await undoAfterOtherWork(command);
    await checkNowAndLater(async () => assertContents(await readAsUser(), expected));
  });

  it("restores the objects that Argo CD has pruned, which it accepts once the commit is reverted", async () => {
    const shop = new Namespace("argo");
    const valuesPath = control.writeFile("values.yaml", "enabled: true");
    const argo = new ArgoCd({ chartFolder: CHART_FOLDER, valuesPath, namespace: shop.name });
    try {
      await argo.start();
      await shop.deploy("Retain", () => argo.sync());
      const expected = await shop.contents();
      const command = await periodCommand();
      writeFileSync(valuesPath, "enabled: false");
      await argo.sync();
      await shop.untilCount("all,pvc,secrets", 0);

      await undoAfterOtherWork(command);
      writeFileSync(valuesPath, "enabled: true");
      await argo.sync();
      await assertRestored(shop, expected);
    } finally {
      await argo.stop();
    }
  });

  it("restores a namespace of 2,000 objects", async () => {
    const shop = await new Namespace("large").deploy("Retain");
    await shop.addConfigMaps(LARGE_OBJECT_COUNT);
    const expected = await shop.contents();
    await kubectl("delete", "namespace", shop.name);

    await undoAfterOtherWork(namespaceCommand(shop));
    await assertRestored(shop, expected);
  });

  it("restores a namespace that a finalizer keeps terminating, after an undo was killed during its pause", async () => {
    const shop = await new Namespace("stuck").deploy("Retain");
    await shop.kubectl(
      'patch configmap app-config --patch={"metadata":{"finalizers":["example.com/never"]}}',
    );
    const expected = await shop.contents();
    await kubectl("delete", "namespace", shop.name, "--wait=false");
    await shop.untilCount("all,pvc", 0);

    const killed = start(`${namespaceCommand(shop)} --yes`);
    await eventually(async () => assert.match(await leaseHolder(), /metastore/, killed.describe()));
    await killDuringPause(killed);

    await undoAfterOtherWork(namespaceCommand(shop));
    await assertRestored(shop, expected);
  });

  it("finishes an undo that was killed between its transactions", async () => {
    const shop = await new Namespace("killed").deploy("Retain");
    await shop.addConfigMaps(LARGE_OBJECT_COUNT);
    const expected = await shop.contents();
    await kubectl("delete", "namespace", shop.name);

    const client = connectToStore();
    const killed = start(`${namespaceCommand(shop)} --yes`);
    try {
      for await (const _ of client.watch(prefix(`/registry/configmaps/${shop.name}/`))) {
        await killDuringPause(killed);
        break;
      }
    } finally {
      await client.close();
    }
    const written = await contentsOf("configmaps", `--namespace=${shop.name}`);
    assert.ok(Object.keys(written).length < LARGE_OBJECT_COUNT, "the undo was killed too late");

    await undoAfterOtherWork(namespaceCommand(shop));
    await assertRestored(shop, expected);
  });

  it("finds a bad apply from its diff, and undoes it", async () => {
    const shop = await new Namespace("apply").deploy("Delete");
    const expected = (await shop.contents())["Deployment/web"];
    await shop.applyChart("--set=greeting=wrong");
    await shop.untilRolledOut("wrong");

    await undoAfterOtherWork(await editCommand(shop));
    await shop.untilRolledOut("hello");
    await checkNowAndLater(async () => assert.deepEqual((await shop.contents())["Deployment/web"], expected));
  });

  it("names a claim whose volume Kubernetes has erased, and does not report success", async () => {
    const shop = await new Namespace("erased").deploy("Delete");
    await kubectl("delete", "namespace", shop.name);
    await eventually(() => assert.rejects(kubectl("get", "pv", shop.volume), /NotFound/));
    // This also shows that the other tests would notice an erased volume.
    assert.ok(!existsSync(volumeFiles.get(shop.volume)!));
    volumeFiles.delete(shop.volume);

    assert.match(await undoAfterOtherWork(namespaceCommand(shop), EXIT_CONFLICT), new RegExp(shop.volume));
  });

  it("keeps the objects, pods and volume of a namespace that was deployed again, also with --overwrite", async () => {
    const shop = await new Namespace("again").deploy("Retain");
    await shop.kubectl("create configmap manual");
    const manual = (await shop.contents())["ConfigMap/manual"]!;
    await kubectl("delete", "namespace", shop.name);
    await shop.deploy("Delete");
    const [expected, pods] = [{ ...(await shop.contents()), "ConfigMap/manual": manual }, await shop.pods()];

    await undoAfterOtherWork(namespaceCommand(shop), EXIT_CONFLICT);
    await assertHarmless(() => undo(`${namespaceCommand(shop)} --overwrite`, EXIT_CONFLICT));
    await assertRestored(shop, expected);
    await checkNowAndLater(async () => assert.equal(await shop.pods(), pods));
  });

  it("restores a ServiceAccount with its token from one entry of the log", async () => {
    const ci = await new Namespace("account").create();
    await ci.kubectl("create serviceaccount ci");
    await addToken(ci);
    const expected = await ci.contents();
    await ci.kubectl("delete serviceaccount ci");
    await ci.untilCount("secrets", 0);

    await undoAmidUpdates(await deletionCommand(`serviceaccounts/${ci.name}/ci`));
    await assertRestored(ci, expected);
  });

  describe("for a StatefulSet that was scaled down with whenScaled: Delete", () => {
    const CLAIM = "data-store-1";

    async function scaledDown(name: string) {
      const store = await new Namespace(name).create();
      await store.addVolume("Delete", "data-store-0");
      const volume = await store.addVolume("Delete", CLAIM);
      await store.applyReplicas();
      const expected = await store.contents();
      const command = await periodCommand("undo-scale-down", { shop: store.name });
      await store.kubectl("scale statefulset/store --replicas=1");
      await store.kubectl(`wait pvc/${CLAIM} --for=jsonpath={.metadata.ownerReferences[0].kind}=Pod`);
      const endPod = () => store.kubectl("delete pod store-1 --force");
      return { store, volume, expected, command, endPod };
    }

    it("saves the volume although the statuses change while the question is open [core]", async () => {
      const { store, expected, command, endPod } = await scaledDown("scale");

      await assertHarmless(async () => {
        await undoOnTerminal(command, 0, async (question) =>
          assert.equal(await changeStatuses(question), 2, question),
        );
        await endPod();
        await store.untilReplicasRun();
      });
      await assertRestored(store, expected);
    });

    it("names the volume if the set is edited while the question is open, and restores its claim after first aid", async () => {
      const { store, volume, command, endPod } = await scaledDown("aid");

      const edit = () => store.kubectl("label statefulset/store edited=yes");
      const output = await undoOnTerminal(command, EXIT_CONFLICT, edit);
      assert.match(output.replaceAll("\n", " "), new RegExp(`volume ${volume} is in danger`));
      await runBlock("retain-volumes", { shop: store.name });
      await endPod();
      await store.untilCount("pvc", 1);

      await undoAmidUpdates(command);
      await store.untilReplicasRun();
      await checkNowAndLater(async () => assert.equal(await store.volumeOf(CLAIM), volume));
    });

    it("names the old volume after a redeployment, which the runbook then binds again", async () => {
      const { store, volume, command, endPod } = await scaledDown("bind");
      await runBlock("retain-volumes", { shop: store.name });
      await endPod();
      await store.untilCount("pvc", 1);
      const empty = await store.addVolume("Delete", CLAIM);
      await store.applyReplicas();
      await store.kubectl(`wait pvc/${CLAIM} --for=jsonpath={.spec.volumeName}=${empty}`);

      const output = await undoAmidUpdates(command, EXIT_CONFLICT);
      assert.match(output.replaceAll("\n", " "), new RegExp(`old volume ${volume} is Released`));
      await runBlock("retain-volumes", { shop: store.name });
      const bound = runBlock("bind-volume", {
        shop: store.name,
        $VOLUME: volume,
        $CLAIM: CLAIM,
        $POD: "store-1",
      });
      await store.kubectl("wait pod/store-1 --for=jsonpath={.metadata.deletionTimestamp}");
      await Promise.all([endPod(), bound]);
      await eventually(async () => assert.equal(await store.volumeOf(CLAIM), volume));
      await checkNowAndLater(async () => assert.equal(await store.volumeOf(CLAIM), volume));
    });
  });

  describe("after a redeployment", () => {
    /** Undoes a mistake, and checks that the new objects stay as they are. The undo may add those that are still missing. */
    async function assertKeepsNewObjects(
      shop: Namespace,
      command: string,
      status = EXIT_CONFLICT,
    ): Promise<string> {
      const expected = await shop.contents();
      const output = await undoAmidUpdates(command, status);
      await checkNowAndLater(async () => {
        const actual = await shop.contents();
        assertContents(
          Object.fromEntries(Object.entries(actual).filter(([name]) => name in expected)),
          expected,
        );
        await shop.untilServing();
      });
      return output.replaceAll("\n", " ");
    }

    /** Each mistake removes the claim. A result is the command that undoes it, if that is not the one for a period. */
    const mistakes: Record<string, (shop: Namespace) => Promise<string | undefined>> = {
      "a deleted namespace [core]": async (shop) => {
        await kubectl("delete", "namespace", shop.name);
        return namespaceCommand(shop);
      },
      "helm uninstall": async (shop) => void (await shop.helm("uninstall", "shop")),
      "delete all --all": async (shop) => void (await shop.kubectl("delete all,pvc,secrets --all")),
      "a foreground prune": async (shop) =>
        void (await shop.kubectl("delete --cascade=foreground deploy/web sts/db svc/web svc/db pvc/data")),
      "a deleted claim": async (shop) => {
        await shop.kubectl("delete pvc/data pod/db-0");
        return deletionCommand(`persistentvolumeclaims/${shop.name}/data`);
      },
    };
    for (const [mistake, make] of Object.entries(mistakes))
      it(`keeps the new release and its volume, and names the old volume, after ${mistake}`, async () => {
        const shop = new Namespace("redeploy");
        const deploy = (...flags: string[]) =>
          shop.helm("upgrade", "--install", "shop", CHART_FOLDER, ...flags);
        await shop.deploy("Retain", deploy);
        await deploy();
        await deploy();
        const oldVolume = shop.volume;
        const period = await periodCommand();
        const command = (await make(shop)) ?? period;
        await shop.untilCount("pvc", 0);
        // A release that has survived must forget its claim before the operator creates one with that name.
        const redeploy = () => deploy("--set=existingClaim=true");
        await shop.create();
        await redeploy();
        await shop.addClaim();
        await eventually(() => shop.kubectl("wait --for=condition=Complete job/migrate"));
        await shop.untilServing();
        const history = await shop.helm("history", "shop");

        assert.match(
          await assertKeepsNewObjects(shop, command),
          new RegExp(`old volume ${oldVolume} is Released`),
        );
        assert.equal(await shop.helm("history", "shop"), history);
        laterChecks.push(async () => {
          const claim = await contentsOf("pvc", "data", `--namespace=${shop.name}`);
          await assertHarmless(redeploy);
          assertContents(await contentsOf("pvc", "data", `--namespace=${shop.name}`), claim);
        });
      });

    it("keeps the objects that Argo CD has created again after its prune", async () => {
      const shop = new Namespace("resync");
      const valuesPath = control.writeFile("values.yaml", "enabled: true");
      const argo = new ArgoCd({ chartFolder: CHART_FOLDER, valuesPath, namespace: shop.name });
      try {
        await argo.start();
        await shop.deploy("Retain", () => argo.sync());
        const command = await periodCommand();
        writeFileSync(valuesPath, "enabled: false");
        await argo.sync();
        await shop.untilCount("all,pvc,secrets", 0);
        writeFileSync(valuesPath, "enabled: true");
        await shop.deploy("Delete", () => argo.sync());

        await assertKeepsNewObjects(shop, command);
        await assertHarmless(() => argo.sync());
      } finally {
        await argo.stop();
      }
    });

    it("keeps a CRD that was created again, with its new resources", async () => {
      const chains = await new Namespace("newcrd").deployChains();
      await kubectl("delete", "crd", chains.definition);
      await chains.untilCount("all,secrets", 0);
      const command = await deletionCommand(chains.definition);
      await chains.deployChains();

      await assertKeepsNewObjects(chains, command);
      await chains.untilChainsRun();
    });

    it("keeps out a resource whose version the new CRD lacks, so that its kind can still be listed", async () => {
      const shop = await new Namespace("version").create();
      const define = async (version: string, name: string) => {
        const apiVersion = `${shop.name}.example.com/${version}`;
        await apply([permissiveDefinition(apiVersion, "Database")]);
        const path = control.writeFile(`${shop.name}.json`, {
          apiVersion,
          kind: "Database",
          metadata: { name },
        });
        const url = `/apis/${apiVersion}/namespaces/${shop.name}/databases`;
        await eventually(() => kubectl("create", `--raw=${url}`, `--filename=${path}`));
      };
      await define("v1alpha1", "old");
      await kubectl("delete", "crd", shop.definition);
      const command = await deletionCommand(shop.definition);
      await define("v1", "new");

      const output = await undoAmidUpdates(command, EXIT_CONFLICT);
      assert.match(output.replaceAll("\n", " "), /no longer has the version v1alpha1/);
      await checkNowAndLater(async () => {
        const { items } = JSON.parse(
          await kubectl("get", `--raw=/apis/${shop.name}.example.com/v1/databases`),
        );
        assert.deepEqual(
          items.map(({ metadata }) => metadata.name),
          ["new"],
        );
      });
    });

    it("keeps a binding, an account and a token that were created again", async () => {
      const ci = await new Namespace("access").create();
      const grant = async () => {
        await ci.kubectl("create serviceaccount ci");
        await addToken(ci);
        await kubectl(
          "create",
          "clusterrolebinding",
          ci.name,
          "--clusterrole=view",
          `--serviceaccount=${ci.name}:ci`,
        );
      };
      await grant();
      const command = await periodCommand();
      await ci.kubectl(`delete clusterrolebinding/${ci.name} serviceaccount/ci`);
      await ci.untilCount("secrets", 0);
      await grant();
      const binding = await contentsOf("clusterrolebinding", ci.name);

      await assertKeepsNewObjects(ci, command);
      assertContents(await contentsOf("clusterrolebinding", ci.name), binding);
    });

    it("keeps the version that has replaced a bad apply", async () => {
      const shop = await new Namespace("reapply").deploy("Delete");
      await shop.applyChart("--set=greeting=wrong");
      await shop.untilRolledOut("wrong");
      const command = await editCommand(shop);
      await shop.applyChart("--set=greeting=fixed");
      await shop.untilRolledOut("fixed");
      await shop.untilCount("replicasets", 2);

      await assertKeepsNewObjects(shop, command);
    });
  });

  describe("after a second deletion", () => {
    /** Each mistake removes the claim. A result is the command that undoes it, if that is not the one for a period. */
    const mistakes: Record<string, (shop: Namespace) => Promise<string | undefined>> = {
      "helm uninstall": async (shop) => void (await shop.helm("uninstall", "shop")),
      "a namespace": async (shop) => {
        await kubectl("delete", "namespace", shop.name);
        return namespaceCommand(shop);
      },
    };
    for (const [mistake, make] of Object.entries(mistakes))
      it(`restores neither installation, and prints the command for the original, for ${mistake}`, async () => {
        const shop = new Namespace("second");
        const install = () => shop.helm("install", "shop", CHART_FOLDER);
        await shop.deploy("Retain", install);
        await shop.helm("upgrade", "shop", CHART_FOLDER);
        const [expected, original] = [await shop.contents(), shop.volume];
        const period = await periodCommand();
        await make(shop);
        await shop.untilCount("all,pvc", 0);
        await shop.deploy("Delete", install);
        const command = (await make(shop)) ?? period;
        await eventually(() => assert.rejects(kubectl("get", "pv", shop.volume), /NotFound/));
        volumeFiles.delete(shop.volume);
        await shop.untilCount("all,pvc", 0);

        const output = await undoAmidUpdates(command, EXIT_CONFLICT);
        assert.doesNotMatch(output, /backup/);
        await shop.untilCount("all,pvc,secrets", 0);
        const commands = [...new Set(commandsIn(output))];
        assert.equal(commands.length, 2, output);
        await undoAmidUpdates(`${commands[0]} ${PAUSE}`);
        shop.responses.set("db", original);
        await assertRestored(shop, expected);
      });
  });

  // etcd cannot erase the past values of one key.
  if (!isOnEtcd())
    describe("after an erasure [core]", () => {
      const erase = ({ name }: Namespace, secret: string) =>
        run(
          enterPath,
          "metastore",
          "compact",
          "now",
          "--forget",
          "--yes",
          `--match=/registry/secrets/${name}/${secret}`,
        );

      it("restores the rest of a namespace, and names its erased Secret", async () => {
        const shop = await new Namespace("forget").deploy("Retain");
        const expected = await shop.contents();
        await shop.kubectl("create secret generic leaked --from-literal=token=leaked");
        await kubectl("delete", "namespace", shop.name);
        await erase(shop, "leaked");

        const output = await undoAmidUpdates(namespaceCommand(shop), EXIT_CONFLICT);
        assert.match(output, new RegExp(`${shop.name}/leaked`));
        await assertRestored(shop, expected);
      });

      it("restores no record of a Helm release whose newest one is erased", async () => {
        const shop = new Namespace("record");
        await shop.deploy("Retain", () => shop.helm("install", "shop", CHART_FOLDER));
        await shop.helm("upgrade", "shop", CHART_FOLDER);
        const contents = Object.entries(await shop.contents());
        await kubectl("delete", "namespace", shop.name);
        const command = await deletionCommand(`namespace ${shop.name}`);
        await erase(shop, "sh.helm.release.v1.shop.v2");

        await undoAmidUpdates(command, EXIT_CONFLICT);
        await assertRestored(
          shop,
          Object.fromEntries(contents.filter(([name]) => !name.includes("sh.helm."))),
        );
      });
    });

  describe("for a cascade of custom resources, StatefulSets and Secrets", () => {
    const chains = new Namespace("cascade");
    let expected: Contents;

    before(async () => {
      await chains.deployChains();
      expected = await chains.contents();
    });

    for (let trial = 1; trial <= CASCADE_TRIALS; trial++)
      it(`loses no object, also when the pods later lose a label (trial ${trial})`, async () => {
        const command = await periodCommand();
        await chains.kubectl(`delete ${chains.definition} --all`);
        await chains.untilCount("all,secrets", 0);

        await assertHarmless(() => undo(command));
        await chains.untilChainsRun();
        // When a StatefulSet releases its pod, the garbage collector examines the owner of the StatefulSet again.
        await chains.kubectl("label pods --all app-");
        await eventually(async () =>
          assert.doesNotMatch(await chains.kubectl("get pods -o json"), /"ownerReferences"/),
        );
        await untilGarbageIsCollected();
        await chains.kubectl("delete pods --all");
        await assertRestored(chains, expected);
        await chains.untilChainsRun();
      });
  });

  describe("afterwards [core]", () => {
    it("still has the restored objects and their data two minutes later", async () => {
      assert.ok(laterChecks.length > 0, "no earlier test has restored anything");
      await assertHarmless(() => sleep(TWO_MINUTES_MS));
      for (const check of laterChecks) await check();
      await bystander.untilServing();
    });

    it("decodes every readable object as kubectl shows it", async () => {
      const client = connectToStore();
      const counts = await assertDecoderMatchesKubectl(client, (args) => kubectl(...args)).finally(() =>
        client.close(),
      );
      console.log(
        `      compared ${[...counts.values()].reduce((a, b) => a + b)} objects of ${counts.size} kinds`,
      );
    });

    it("erases no volume and restarts no unrelated pod with the commands that the undos suggested", async () => {
      const claims = [
        "persistentvolumeclaims",
        "--all-namespaces",
        "--output=custom-columns=:.metadata.uid,:.metadata.deletionTimestamp",
      ];
      const expected = await kubectl("get", ...claims);
      // The second round runs what the first has suggested. There is no last round, because each undo can be undone.
      const followed = new Set<string>();
      for (let round = 1; round <= 2; round++)
        for (const command of [...suggestions].filter((each) => !followed.has(each))) {
          followed.add(command);
          await followSuggestion(command);
          // A deleted claim would erase its volume only later, or only with another policy.
          assert.equal(await kubectl("get", ...claims), expected, command);
        }
      assert.ok(followed.size > 0, "no undo has suggested a command");
    });
  });
});
