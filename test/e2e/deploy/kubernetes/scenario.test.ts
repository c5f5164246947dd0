/**
 * Follows docs/operations/kubernetes.md on a real cluster while a client writes, first with Helm and then with Argo CD.
 * run.ts starts this file inside the cluster's network. The steps build on each other, and each one starts and ends with three healthy members.
 */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connect as connectTls } from "node:tls";
import { connect } from "../../../../src/client/index.ts";
import { generateCertificate } from "../../../../src/tls/index.ts";
import { repositoryRoot } from "../../../support/harness/index.ts";
import { CHART } from "../chart.ts";
import { run } from "../tools.ts";
import { ArgoCd } from "./argo-cd.ts";
import {
  blockOf,
  editValues,
  follow,
  resetWorkFolder,
  runCommands,
  valuesPath,
  workFolder,
} from "./guide.ts";
import { IMAGE_TAGS } from "./images.ts";
import { kindCluster } from "./kind-cluster.ts";
import { apply, eventually, kubectl, list } from "./kubectl.ts";
import { localCluster } from "./local-cluster.ts";
import { type ObjectStorage, startObjectStorage } from "./object-storage.ts";
import { Prometheus } from "./prometheus.ts";
import {
  connectAs,
  connector,
  describeRelease,
  hostOf,
  incarnations,
  isReady,
  latestRevision,
  memberNames,
  memberPod,
  NAMESPACE,
  podsOf,
  podTemplate,
  readWorkFile,
  SERVICE_HOST,
} from "./release.ts";
import { KEY_PREFIX, storedKeys, Workload } from "./workload.ts";

const DAY_MS = 86_400_000;
/** Longest pause of the writes while a quorum exists. The Service leads to a dead node until Kubernetes notices it. */
const PAUSE_MS_MAX = 30_000;
/** The most that the guide allows a restore from the archive to lose. */
const ARCHIVE_LOSS_MS_MAX = 10_000;

const engine = process.env["METASTORE_TEST_ENGINE"];
const cluster = process.env["METASTORE_TEST_KIND"] ? kindCluster : localCluster;
let prometheus: Prometheus;
let storage: ObjectStorage;
let workload: Workload;

const note = (text: string): void => console.log(`      ${text}`);
const seconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;

async function untilWritesSucceed(): Promise<void> {
  const count = workload.acknowledged.size;
  await eventually(() => assert.ok(workload.acknowledged.size > count, "no write succeeds"));
}

/** Returns the keys that one member holds. */
async function keysOf(pod: string): Promise<Set<string>> {
  const client = (await connector())(hostOf(pod));
  return storedKeys(client).finally(() => client.destroy());
}

/** Asserts that the pods are exactly the voting members, and that each of them holds every acknowledged write. */
async function assertIntact(size = 3): Promise<void> {
  const names = memberNames(size);
  await eventually(async () => {
    const pods = await podsOf("member");
    assert.deepEqual(
      pods.map((pod) => [pod.metadata.name, isReady(pod)]),
      names.map((name) => [name, true]),
    );
  });
  await untilWritesSucceed();
  const { members } = await workload.client.cluster.memberList();
  assert.deepEqual(
    members.map(({ name, isLearner }) => [name, isLearner]).sort(),
    names.map((name) => [name, false]),
  );
  const expected = [...workload.acknowledged.keys()];
  for (const name of names) {
    const stored = await keysOf(name);
    assert.deepEqual(
      expected.filter((key) => !stored.has(key)),
      [],
      `${name} lacks acknowledged writes`,
    );
  }
}

async function untilNoAlerts(size = 3): Promise<void> {
  const archivers = await eventually(async () => {
    const pods = await podsOf("archiver");
    assert.ok(pods.every(isReady), "the archiver is not ready");
    return pods.map(({ metadata }) => metadata.name);
  });
  await prometheus.untilQuiet([...memberNames(size), ...archivers]);
}

/** Defines a step, after which the cluster must be intact and no alert may remain. */
function step(title: string, action: () => Promise<void>, { losesQuorum = false } = {}): void {
  it(title, async () => {
    await action();
    await assertIntact();
    await untilNoAlerts();
    const { acknowledgedCount, failedCount, pauseMsMax, quorumLosses } = workload.takeObservations();
    note(
      `${acknowledgedCount} writes acknowledged, ${failedCount} failed, longest pause ${seconds(pauseMsMax)}`,
    );
    // This also shows that the probes can detect a lost quorum.
    if (losesQuorum) return assert.notDeepEqual(quorumLosses, []);
    assert.deepEqual(quorumLosses, []);
    assert.ok(pauseMsMax <= PAUSE_MS_MAX, `no write succeeded for ${seconds(pauseMsMax)}`);
  });
}

/** Asserts that `action` neither replaces nor restarts the first three pods. */
async function withoutRestarts(action: () => Promise<unknown>): Promise<void> {
  const before = (await incarnations()).slice(0, 3);
  await action();
  assert.deepEqual((await incarnations()).slice(0, 3), before);
}

/** Asserts that `action` fails with this message, and changes neither the pods nor their template. */
async function assertRejected(action: () => Promise<unknown>, message: RegExp): Promise<void> {
  const template = await podTemplate();
  await withoutRestarts(() => assert.rejects(action, message));
  assert.equal(await podTemplate(), template);
}

/** Returns a tag of the image that the members do not run. */
async function otherTag(): Promise<string> {
  const template = await podTemplate();
  return IMAGE_TAGS.find((tag) => !template.includes(`"metastore:${tag}"`))!;
}

/** Edits the values and applies them with Helm. */
function change(values: Readonly<Record<string, unknown>>): Promise<string> {
  editValues(values);
  return follow("apply");
}

/** Applies values for one upgrade, without writing them to the file. */
const tryChange = (...settings: string[]): Promise<string> => follow("apply", {}, settings);

const rollBack = (revision: number): Promise<string> =>
  run("helm", "rollback", "metastore", `${revision}`, "--wait", "--timeout=10m");

/** Starts an upgrade, and returns without waiting for the pods. */
function startUpgrade(...settings: string[]): Promise<string> {
  return run(
    "helm",
    "upgrade",
    "metastore",
    CHART,
    `--values=${valuesPath}`,
    "--no-hooks",
    `--set=${settings}`,
  );
}

async function leaderName(): Promise<string> {
  const { leader } = await workload.client.maintenance.status();
  return (await workload.client.cluster.memberList()).members.find(({ id }) => id === leader)!.name;
}

/** Cuts the power of the pods' nodes at the same time, and erases the pods' volumes. Returns the nodes' names. */
async function destroyDisks(names: readonly string[]): Promise<string[]> {
  const folders: string[] = [];
  const nodes = new Set<string>();
  const field = (object: string, path: string) => kubectl("get", object, `--output=jsonpath=${path}`);
  for (const name of names) {
    const node = await field(`pod/${name}`, "{.spec.nodeName}");
    const claim = name.includes("archiver") ? "metastore-spool" : `data-${name}`;
    const volume = await field(`pvc/${claim}`, "{.spec.volumeName}");
    const path = await field(`pv/${volume}`, "{.spec.local.path}{.spec.hostPath.path}");
    folders.push(join(await cluster.volumesFolder(node), basename(path)));
    nodes.add(node);
  }
  await Promise.all([...nodes].map((node) => cluster.powerOff(node)));
  for (const folder of folders) {
    const entries = readdirSync(folder);
    assert.notDeepEqual(entries, [], `${folder} is not the volume in use`);
    for (const entry of entries) rmSync(join(folder, entry), { recursive: true });
  }
  return [...nodes];
}

/** Stops expecting the writes before `endMs` that `kept` lacks, and returns the times of their acknowledgements. */
function acceptLoss(kept: ReadonlySet<string>, endMs: number): number[] {
  const lost = [...workload.acknowledged].filter(([key, timeMs]) => timeMs <= endMs && !kept.has(key));
  for (const [key] of lost) workload.acknowledged.delete(key);
  return lost.map(([, timeMs]) => timeMs);
}

/** Returns the certificate that a member presents on a port. */
async function servedCertificate(pod: string, port: number): Promise<X509Certificate> {
  const socket = connectTls({ host: hostOf(pod), port, rejectUnauthorized: false });
  await once(socket, "secureConnect");
  const certificate = socket.getPeerX509Certificate()!;
  socket.destroy();
  return certificate;
}

/** Returns the nodes to service, in case an earlier run has failed in the middle of a step. */
async function repairNodes(): Promise<void> {
  const nodes = await list<{ metadata: { name: string } }>("nodes");
  const workers = nodes.map(({ metadata }) => metadata.name).filter((name) => name.includes("worker"));
  for (const name of workers) await cluster.powerOn(name);
  await kubectl("uncordon", ...workers);
}

const runCert = (...args: string[]): Promise<string> =>
  run(process.execPath, "bin/run.js", "cert", ...args, "--dir", workFolder);

/** Replaces the namespace with an empty one, resets the values, and stops the workload. */
async function resetNamespace(): Promise<void> {
  await workload.stop();
  await kubectl("delete", "namespace", NAMESPACE, "--ignore-not-found");
  resetWorkFolder();
  // The scenario's clients run on a node, so the network policy must admit their addresses.
  editValues({ "storage.engine": engine, "networkPolicy.clients": [{ ipBlock: { cidr: "0.0.0.0/0" } }] });
  const labels = { "pod-security.kubernetes.io/enforce": "restricted" };
  await apply([{ apiVersion: "v1", kind: "Namespace", metadata: { name: NAMESPACE, labels } }]);
}

/** Adds the guide's application, and starts a new workload as that application. */
async function startApplication(): Promise<void> {
  await follow("application");
  workload = new Workload();
  await workload.start();
  await untilWritesSucceed();
}

/** Adds a new archive to the values, as the guide does. */
async function addArchive(url: string): Promise<void> {
  await kubectl("delete", "secret/metastore-s3", "--ignore-not-found");
  rmSync(join(workFolder, "key.txt"), { force: true });
  writeFileSync(join(workFolder, "s3.env"), storage.envFile);
  editValues({ archive: undefined });
  await follow("archive", { ARCHIVE_URL: url });
}

/** Asserts that the claim with the spool of the archiver exists, and is not being deleted. */
async function assertSpoolKept(): Promise<void> {
  assert.equal(
    await kubectl("get", "pvc/metastore-spool", "--output=jsonpath={.metadata.deletionTimestamp}"),
    "",
  );
}

/** Accepts the loss of the writes that a restored cluster lacks, if they are from the last seconds before `failureMs`. */
async function assertSmallLoss(failureMs: number): Promise<void> {
  const lostMs = acceptLoss(await keysOf("metastore-0"), failureMs);
  const lossMs = failureMs - (lostMs[0] ?? failureMs);
  note(`the archive lacked ${lostMs.length} acknowledged writes, of the last ${seconds(lossMs)}`);
  assert.ok(lossMs <= ARCHIVE_LOSS_MS_MAX);
}

describe(`The Helm chart on Kubernetes, with the ${engine} engine`, function () {
  this.timeout(900_000);

  before(async () => {
    await kubectl("config", "set-context", "--current", `--namespace=${NAMESPACE}`);
    await repairNodes();
    [prometheus, workload] = [new Prometheus(), new Workload()];
    await prometheus.start();
    storage = await startObjectStorage((await cluster.controlNetwork()).address);
    // The bucket is new, so an archiver of an earlier run must start a new chain.
    if (existsSync(workFolder)) await follow("replace-spool");
    await workload.start();
  });

  beforeEach(() => cluster.provideVolumes());

  afterEach(async function () {
    if (this.currentTest?.state === "failed") console.log(await describeRelease());
  });

  after(async () => {
    await workload?.stop();
    await prometheus?.stop();
    await storage?.stop();
  });

  step(
    "adds client TLS in two upgrades, and authentication between them, if the release had neither",
    async () => {
      await resetNamespace();
      await follow("certificates", { NAMESPACE });
      await change({ "tls.enabled": false });
      await startApplication();
      await assertRejected(() => tryChange("tls.enabled=true"), /tls\.allowPlaintext/);
      await change({ "tls.enabled": true, "tls.allowPlaintext": true });
      await workload.reconnect();
      await follow("enable-authentication");
      await change({ "tls.allowPlaintext": false });
      const plain = connect({ endpoints: `http://${SERVICE_HOST}:2379`, maxRetryRounds: 1 });
      await assert.rejects(storedKeys(plain), { code: "UNAVAILABLE" }).finally(() => plain.destroy());
      await assert.rejects(workload.client.auth.userList(), { etcdCode: "permissionDenied" });
    },
  );

  step("installs three members, and never lets another certificate of the CA add a user", async () => {
    await resetNamespace();
    await follow("certificates", { NAMESPACE });
    await runCert("init", "stranger");
    const stranger = connectAs("stranger");
    const addUser = () => stranger.auth.userAdd("stranger", undefined, { timeoutMs: 5_000 });
    let isInstalling = true;
    const installed = follow("apply")
      .then(startApplication)
      .finally(() => {
        isInstalling = false;
      });
    const attack = async () => {
      for (; isInstalling; await sleep(100)) await addUser().catch(() => undefined);
    };
    await Promise.all([installed, attack()])
      .then(() => eventually(() => assert.rejects(addUser(), { etcdCode: "userNotFound" })))
      .finally(() => stranger.destroy());
    const users = await kubectl("exec", "metastore-0", "--", "metastore", "user", "list");
    assert.equal(users, "admin\nroot\nwebapp\n");
  });

  step("undoes a deletion", async () => {
    const key = `${KEY_PREFIX}deleted`;
    await workload.client.put(key, "value");
    await kubectl("exec", "metastore-0", "--", "metastore", "del", key);
    const log = await kubectl("exec", "metastore-0", "--", "metastore", "log", key, "--by=admin");
    await follow("undo", { ID: /^\s*((?:op)?\d\S*)/m.exec(log)![1]! });
    assert.ok((await keysOf("metastore-0")).has(key));
  });

  step("upgrades every member to another image", async () => {
    const tag = await otherTag();
    await change({ "image.tag": tag });
    for (const { spec } of await podsOf("member")) assert.equal(spec.containers[0].image, `metastore:${tag}`);
  });

  step("delays a rollback until the end of a rolling restart", async () => {
    const [tag, revision] = [await otherTag(), await latestRevision()];
    await startUpgrade(`image.tag=${tag}`);
    await eventually(async () =>
      assert.equal((await memberPod("metastore-2")).spec.containers[0].image, `metastore:${tag}`),
    );
    await rollBack(revision);
    assert.equal(await otherTag(), tag);
  });

  step("repairs a member that new values have stopped, by a rollback and by a forced upgrade", async () => {
    const revision = await latestRevision();
    const breakLastMember = async () => {
      await startUpgrade("extraEnv[0].name=ETCD_LOG_LEVEL", "extraEnv[0].value=mistyped");
      await eventually(async () =>
        assert.ok((await memberPod("metastore-2")).status.containerStatuses?.[0].restartCount),
      );
    };
    await breakLastMember();
    await rollBack(revision);
    await assertIntact();
    await breakLastMember();
    await follow("force");
  });

  step(
    "rejects an upgrade and a rollback while a pod is Pending, and reports the missing member",
    async () => {
      const { nodeName } = (await memberPod("metastore-0")).spec;
      await kubectl("cordon", nodeName);
      await kubectl("delete", "pod/metastore-0");
      await prometheus.untilFiring("MetaStoreMemberMissing");
      assert.equal((await memberPod("metastore-0")).status.phase, "Pending");
      const tag = await otherTag();
      await assertRejected(() => tryChange(`image.tag=${tag}`), /metastore-0/);
      await assertRejected(() => rollBack(1), /metastore-0/);
      await follow("clear-pending");
      await kubectl("uncordon", nodeName);
    },
  );

  step("rejects an upgrade to a mistyped image", async () => {
    const upgrade = () => tryChange("image.tag=mistyped", "hooks.checkTimeoutSeconds=10");
    await assertRejected(upgrade, /metastore-check/);
    assert.match(await kubectl("events", "--types=Warning"), /Failed to pull image "metastore:mistyped"/);
  });

  step("scales from three members to five and back", () =>
    withoutRestarts(async () => {
      await change({ replicas: 5 });
      await assertIntact(5);
      await untilNoAlerts(5);
      await change({ replicas: 3 });
    }),
  );

  step("rolls back across a change of size, although the removed members' volumes remain", () =>
    withoutRestarts(async () => {
      const revision = await latestRevision();
      await tryChange("replicas=5");
      await assertIntact(5);
      await rollBack(revision);
    }),
  );

  step("accepts larger volumes without a restart, and rejects a rollback to the old size", async () => {
    const revision = await latestRevision();
    await withoutRestarts(() =>
      follow("grow-volumes", { SIZE: "16Gi" }).then(() => change({ "storage.size": "16Gi" })),
    );
    await assertRejected(() => rollBack(revision), /the volumes now have 16Gi/);
    await follow("clear-pending");
  });

  step("drains the leader's node, and blocks a second drain", async () => {
    const leader = await leaderName();
    const { nodeName } = (await memberPod(leader)).spec;
    await kubectl("drain", nodeName, "--ignore-daemonsets");
    await prometheus.untilFiring("MetaStoreMemberMissing");
    const second = (await podsOf("member")).find(isReady)!.spec.nodeName;
    await assert.rejects(
      kubectl("drain", second, "--ignore-daemonsets", "--timeout=3s"),
      /disruption budget/,
    );
    await kubectl("uncordon", nodeName, second);
  });

  step("replaces the leader after a power failure has destroyed its volume", async () => {
    const leader = await leaderName();
    const [node] = await destroyDisks([leader]);
    await prometheus.untilFiring("MetaStoreMemberDown", "MetaStoreMemberMissing");
    await kubectl("wait", `node/${node}`, "--for=condition=Ready=Unknown", "--timeout=5m");
    await runCommands(`${blockOf("replace-volume").trim()} --force --grace-period=0`, { POD: leader });
    await assertIntact();
    await cluster.powerOn(node!);
  });

  step("reports an expiring certificate, and applies its renewal and a revocation without a restart", () =>
    withoutRestarts(async () => {
      const { cert, key } = await generateCertificate({
        name: "member",
        hosts: [hostOf("*"), SERVICE_HOST],
        startWallMs: Date.now() - 90 * DAY_MS,
        endWallMs: Date.now() + DAY_MS,
        issuer: { cert: readWorkFile("ca.pem"), key: readWorkFile("ca.key") },
      });
      const data = {
        "tls.crt": btoa(cert),
        "tls.key": btoa(key),
        "ca.crt": btoa(readWorkFile("ca.pem")),
        "ca.crl": readFileSync(join(workFolder, "ca.crl"), "base64"),
      };
      await apply([{ apiVersion: "v1", kind: "Secret", metadata: { name: "metastore-server-tls" }, data }]);
      await prometheus.untilFiring("MetaStoreCertificateExpiring");
      await runCert("init", "leaked", "--overwrite");
      await runCert("revoke", "leaked");
      await follow("certificates", { NAMESPACE });
      for (const [file, port] of Object.entries({ "member.pem": 2379, "member-peer.pem": 2380 })) {
        const { serialNumber } = new X509Certificate(readWorkFile(file));
        for (const name of memberNames(3))
          await eventually(async () =>
            assert.equal((await servedCertificate(name, port)).serialNumber, serialNumber),
          );
      }
      const revoked = connectAs("leaked");
      await assert.rejects(storedKeys(revoked), { code: "UNAVAILABLE" }).finally(() => revoked.destroy());
    }),
  );

  step("starts an archiver", async () => {
    await addArchive(storage.url);
    await withoutRestarts(() => follow("apply"));
    assert.equal((await podsOf("archiver")).length, 1);
    await eventually(() => follow("archive-status", { ARCHIVE_URL: storage.url }));
  });

  step("keeps the archiver's spool when its S3 credentials change", async () => {
    const archiver = (await podsOf("archiver"))[0]!.metadata.name;
    // The S3 server has only one key, so another variable shows that the archiver has read the new secret.
    const marker = String(Date.now());
    writeFileSync(join(workFolder, "s3.env"), `${storage.envFile}MARKER=${marker}\n`);
    await follow("s3-credentials");
    await eventually(async () => {
      assert.equal((await kubectl("exec", archiver, "--", "printenv", "MARKER")).trim(), marker);
      assert.match(await kubectl("logs", archiver), /continuing a chain/);
    });
    await assertSpoolKept();
  });

  step("restores a copy for a drill, and leaves the archive as it was", async () => {
    const variables = { NAMESPACE: "drill", ARCHIVE_URL: storage.url };
    await kubectl("delete", "namespace", "drill", "--ignore-not-found");
    const preparation =
      "cd $(mktemp -d -p .); cp ../{values.yaml,s3.env,key.txt} .; kubectl create namespace drill";
    const output = await runCommands(
      [preparation, blockOf("certificates"), blockOf("drill")].join("\n"),
      variables,
    );
    assert.match(output, /Restored revision \d+ with \d+ keys/);
    await kubectl("delete", "namespace", "drill");
    assert.equal((await follow("archive-status", variables)).match(/^Timeline /gm)?.length, 1);
  });

  step(
    "loses at most 10 s of writes if all volumes are lost and the archive is restored",
    async () => {
      await untilNoAlerts();
      await untilWritesSucceed();
      const [archiver] = await podsOf("archiver");
      const nodes = await destroyDisks([...memberNames(3), archiver!.metadata.name]);
      await prometheus.untilFiring("MetaStoreAllMembersDown", "MetaStoreArchiveStale");
      const failureMs = [...workload.acknowledged.values()].at(-1)!;
      const [deadNode, ...repairedNodes] = nodes;
      for (const node of repairedNodes) await cluster.powerOn(node);
      await prometheus.untilFiring("MetaStoreRejoinWaiting");
      await kubectl("wait", `node/${deadNode}`, "--for=condition=Ready=Unknown", "--timeout=5m");
      await follow("remove-cluster");
      await follow("replace-spool");
      await follow("restore-archive", { ARCHIVE_URL: storage.url });
      await cluster.powerOn(deadNode!);
      await assertSmallLoss(failureMs);
    },
    { losesQuorum: true },
  );

  step(
    "keeps every write of the survivor if two of three volumes are lost",
    async () => {
      const [survivor, others] = ["metastore-1", ["metastore-0", "metastore-2"]];
      await untilWritesSucceed();
      const nodes = await destroyDisks(others);
      await prometheus.untilFiring("MetaStoreNoLeader", "MetaStoreMemberMissing");
      for (const node of nodes) await cluster.powerOn(node);
      await prometheus.untilFiring("MetaStoreNoLeader", "MetaStoreRejoinWaiting");
      const client = (await connector())(hostOf(survivor));
      const kept = await storedKeys(client, true).finally(() => client.destroy());
      note(`the survivor lacked ${acceptLoss(kept, performance.now()).length} acknowledged writes`);
      const copy = join(workFolder, survivor);
      rmSync(copy, { recursive: true, force: true });
      await follow("save-survivor", { POD: survivor });
      // In this network, the default endpoint is the API server's store. doctor reaches no member, and exits with code 4.
      const variables = { ARCHIVE_URL: storage.url, METASTORE_ENDPOINTS: "127.0.0.1:1" };
      const report = await follow("find-newest", variables).catch(String);
      assert.match(report, /The newest data is in .*member metastore-1 at .* log term \d+, index \d+/);
      const file = `${copy}.snap`;
      await run(process.execPath, "bin/run.js", "snapshot", "save", file, "--data-dir", join(copy, "data"));
      const saved = await run(process.execPath, "bin/run.js", "snapshot", "ls", file);
      assert.ok(saved.includes(KEY_PREFIX), saved);
      for (const pod of others) await follow("replace-volume", { POD: pod });
      await follow("recover-from-survivor", { SURVIVOR: survivor });
      const recovered = await keysOf("metastore-0");
      assert.deepEqual(
        [...kept].filter((key) => !recovered.has(key)),
        [],
      );
    },
    { losesQuorum: true },
  );

  step(
    "restores the newest timeline of an archive that has several, after a failed attempt",
    async () => {
      await untilNoAlerts();
      await untilWritesSucceed();
      await follow("remove-cluster");
      const removalMs = performance.now();
      await assert.rejects(follow("apply"), /cannot create an empty cluster: the archive .* has data/);
      await assert.rejects(
        follow("restore-archive", { ARCHIVE_URL: storage.url }, ["restore.chain=none"]),
        /no chain none/,
      );
      await follow("restore-archive", { ARCHIVE_URL: storage.url });
      const lostMs = acceptLoss(await keysOf("metastore-0"), removalMs);
      assert.ok((lostMs.at(-1) ?? 0) - (lostMs[0] ?? 0) <= ARCHIVE_LOSS_MS_MAX);
      await assertSpoolKept();
    },
    { losesQuorum: true },
  );

  step("reports missing backups until a scheduled one succeeds", async () => {
    await kubectl("delete", "cronjob/metastore-backup", "--ignore-not-found");
    await kubectl("delete", "pvc/backups", "--ignore-not-found");
    // No backup can succeed until the claim exists.
    await change({
      backup: { enabled: true, existingClaim: "backups", schedule: "* * * * *", maxAge: "75s" },
    });
    await prometheus.untilFiring("MetaStoreBackupStale");
    const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
    await apply([{ apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { name: "backups" }, spec }]);
  });

  step(
    "restores the cluster from the latest backup",
    async () => {
      await untilWritesSucceed();
      const startMs = performance.now();
      const job = `last-backup-${Date.now()}`;
      await kubectl("create", "job", job, "--from=cronjob/metastore-backup");
      await kubectl("wait", `job/${job}`, "--for=condition=Complete", "--timeout=5m");
      await follow("remove-cluster");
      const removalMs = performance.now();
      await follow("restore-backup");
      const lostMs = acceptLoss(await keysOf("metastore-0"), removalMs);
      assert.deepEqual(
        lostMs.filter((timeMs) => timeMs < startMs),
        [],
      );
    },
    { losesQuorum: true },
  );

  describe("with Argo CD instead of a Helm release", () => {
    let argo: ArgoCd;
    const archiveUrl = () => `${storage.url}-of-argo-cd`;
    const sync = (values: Readonly<Record<string, unknown>> = {}): Promise<void> => {
      editValues(values);
      return argo.sync();
    };

    async function assertCheckFails(message: RegExp): Promise<void> {
      await assert.rejects(sync(), /the sync failed/);
      assert.match(await kubectl("logs", "job/metastore-check"), message);
      assert.equal(await podTemplate(), "");
    }

    before(async () => {
      await resetNamespace();
      argo = new ArgoCd({ chartFolder: join(repositoryRoot, CHART), valuesPath, namespace: NAMESPACE });
      await argo.start();
    });

    after(() => argo?.stop());

    step("names the missing secrets, and installs the cluster once they exist", async () => {
      await assertCheckFails(/secrets are missing: metastore-client-tls .*kubectl -n \w+ create secret/s);
      await follow("certificates", { NAMESPACE });
      await addArchive(archiveUrl());
      await sync();
      await startApplication();
    });

    step("changes a value", async () => {
      await sync({ "storage.autoCompactionRetention": "2h" });
      assert.match(await podTemplate(), /"2h"/);
    });

    it("grows to five members", async () => {
      await withoutRestarts(() => sync({ replicas: 5 }));
      await assertIntact(5);
    });

    it("starts no empty cluster beside the archive after all volumes are lost, and restores it", async () => {
      const nodes = await destroyDisks(memberNames(5));
      const failureMs = [...workload.acknowledged.values()].at(-1)!;
      for (const node of nodes) await cluster.powerOn(node);
      await prometheus.untilFiring("MetaStoreRejoinWaiting");
      await follow("remove-cluster");
      await assertCheckFails(/cannot create an empty cluster: the archive .* has data/);
      await runCommands("kubectl create secret generic metastore-archive-key --from-file=key.txt");
      await sync({
        restore: { from: "archive", url: archiveUrl(), identitySecret: "metastore-archive-key" },
      });
      await assertSmallLoss(failureMs);
      await assertIntact(5);
      workload.takeObservations();
    });

    step("restores nothing in a later sync with the same values, and keeps the restore's log", async () => {
      await withoutRestarts(() => sync({ replicas: 3 }));
      assert.match(
        await kubectl("logs", "job/metastore-restore"),
        /Nothing was restored.*Restored revision/s,
      );
    });

    step("keeps the restored volume once the restore's values are removed", async () => {
      await sync({ restore: undefined });
      assert.match(await kubectl("exec", "metastore-0", "--", "cat", "restore.log"), /Restored revision/);
      assert.equal(
        await kubectl("get", "pvc/data-metastore-0", "--output=jsonpath={.metadata.deletionTimestamp}"),
        "",
      );
    });
  });
});
