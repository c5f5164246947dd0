/** The steps that keep the timeline. Several of them keep an artefact, or bring back one from an earlier timeline. */

import assert from "node:assert/strict";
import { cpSync, existsSync, renameSync, writeFileSync } from "node:fs";
import { createServer } from "node:http2";
import { join } from "node:path";
import { listenOnLoopback } from "../../support/harness/ports.ts";
import { appUser } from "./applications.ts";
import { fixed, WRITTEN } from "./model.ts";
import { pick, type Scenario, type Turn } from "./scenario.ts";
import { readKeys } from "./services.ts";
import { copyDirectory, findingsOf, type Host, NAMESPACE, rootUser } from "./site.ts";

const IN_NAMESPACE = "--context=app";
/** More keys than one transaction holds. */
const PLAN_KEYS = 140;

export async function saveBackup(
  scenario: Scenario,
  turn: Turn,
  connection = scenario.site.connection(scenario.site.hosts),
  hasOtherPassword = false,
): Promise<void> {
  const { site, model, backups } = scenario;
  const args = ["snapshot", "save", "--dir=backups", "--keep=1", ...connection];
  const rotated = backups.filter(({ rotatedFile }) => existsSync(site.path(rotatedFile)));
  await scenario.interruptOnce(turn, args);
  const [point, seen] = [model.point(), model.revision];
  const saved = await site.expect<{ file: string; revision: number }>(0, ...args);
  assert.ok(
    saved.revision >= seen,
    `the backup has revision ${saved.revision}, but ${seen} was acknowledged before`,
  );
  const file = scenario.newName("kept/backup");
  cpSync(site.path(saved.file), site.path(file));
  backups.push({
    file,
    rotatedFile: saved.file,
    point: fixed(point),
    timeline: model.timeline,
    hasOtherPassword,
  });
  for (const { rotatedFile, point: old } of rotated) {
    const hasLostWrites = [...old.certain.keys()].some(
      (key) => key.startsWith(WRITTEN) && !model.certain.has(key),
    );
    assert.ok(
      !hasLostWrites || existsSync(site.path(rotatedFile)),
      `--keep removed ${rotatedFile}, which has writes that the cluster has lost`,
    );
  }
}

/** Saves a backup while one of the endpoints has no contact with its peers, because only they have the new peer CA. */
export async function saveBesideIsolatedMember(scenario: Scenario, turn: Turn): Promise<void> {
  const { site } = scenario;
  const isolated = pick(turn.prng, site.hosts);
  const others = site.hosts.filter((other) => other !== isolated);
  await site.replacePeerCa(scenario.newName("peer"));
  await Promise.all(others.map((other) => other.restart()));
  await scenario.applications.writeOnce();
  // A login needs a quorum, so a command with a password would leave the isolated member before it requests the backup.
  const asRoot = ["--cacert=ca.pem", "--cert=root.pem", "--key=root.key", "--timeout=30s"];
  // The command tries the endpoints in random order.
  for (const { endpoint } of others)
    await saveBackup(scenario, turn, [`--endpoints=${isolated.endpoint},${endpoint}`, ...asRoot]);
  await isolated.restart();
}

/** Keeps a backup in which the application has another password. Its restore rejects the application for a while. */
export async function changePassword(scenario: Scenario, turn: Turn): Promise<void> {
  const { site, applications } = scenario;
  const file = join(site.options.folder, "new-password.txt");
  const change = (password: string) => {
    writeFileSync(file, password);
    return site.expect(0, "user", "password", "app", "--new-password-file", file, ...site.connection());
  };
  await change("another-password");
  await Promise.all([applications.meetWrongPassword(), saveBackup(scenario, turn, undefined, true)]);
  await change(appUser.password);
}

/** Renews the certificates, and restarts the members so that every client has to connect again. */
export async function renewCertificates({ site }: Scenario): Promise<void> {
  await site.issueCertificates();
  for (const host of site.hosts) await host.restart();
}

export async function replaceMember(scenario: Scenario, { prng }: Turn): Promise<void> {
  const { site } = scenario;
  const host = pick(prng, site.hosts);
  await host.loseDisk();
  await scenario.applications.writeOnce();
  const replace = [
    "member",
    "replace",
    host.name,
    "--name",
    host.name,
    "--peer-urls",
    host.peerUrl,
    "--no-wait",
  ];
  if (!site.options.isRejoining) await site.expect(0, ...replace, ...site.connection());
  await scenario.join(host, true);
}

export async function growAndShrink(scenario: Scenario, turn: Turn): Promise<void> {
  const { site } = scenario;
  await scenario.join(site.spare);
  await site.spare.kill();
  const resize = ["cluster", "resize", "3", ...site.connection()];
  await scenario.interruptOnce(turn, resize);
  await site.expect(0, ...resize);
  await site.spare.loseDisk();
}

export async function compactAndUndo(scenario: Scenario): Promise<void> {
  const { site } = scenario;
  const key = scenario.newName("data/setting");
  await scenario.put(key, "good");
  const revision = await scenario.put(key, "bad");
  // The undo then has to read the change log.
  scenario.model.compact();
  await site.expect(0, "compact", "now", "--yes", ...site.connection());
  await site.expect(0, "undo", String(revision), "--yes", IN_NAMESPACE);
  scenario.model.certain.set(key, "good");
}

/** Keeps the plan of an import that a quota has stopped, and an export of a key that changes afterwards. */
export async function keepPlanAndExport(scenario: Scenario): Promise<void> {
  const { site, model } = scenario;
  const prefix = `${scenario.newName("data/imported")}/`;
  const keys = new Map(Array.from({ length: PLAN_KEYS }, (_, i) => [`${prefix}${1_000 + i}`, "imported"]));
  site.write("input.json", JSON.stringify(Object.fromEntries(keys)));
  await site.expect(0, "quota", "set", prefix, "--max-keys=130", IN_NAMESPACE);
  const { plan } = await site.expect<{ plan: string }>(7, "import", "input.json", "--yes", IN_NAMESPACE);
  await site.eventually("the quota is removed", () => site.admin.quotas.remove(NAMESPACE + prefix));
  for (const [key, value] of await readKeys(site, site.admin))
    if (keys.has(key)) model.certain.set(key, value);
  scenario.plans.push({ file: plan, keys, timeline: model.timeline });
  const [key, file] = [scenario.newName("data/exported"), `${scenario.newName("kept/export")}.jsonl`];
  await scenario.put(key, "exported");
  await site.expect(0, "export", key, `--file=${file}`, IN_NAMESPACE);
  await scenario.put(key, "changed");
  scenario.exports.push({ file, key, timeline: model.timeline });
}

/** Resumes kept plans and imports an export. A command that succeeds must write all its keys, and any other none. */
export async function usePlansAndExport(scenario: Scenario, turn: Turn): Promise<void> {
  const { site, model } = scenario;
  for (const { file, keys, timeline } of scenario.plans.filter(({ file }) => existsSync(file))) {
    // Most plans are left for a later timeline.
    if (timeline === model.timeline && turn.prng.below(3) > 0) continue;
    const resume = await site.run("resume", file, IN_NAMESPACE);
    turn.say(`a plan of timeline ${timeline}: exit code ${resume.status}`);
    assert.ok(resume.status === 0 || (resume.status === 6 && timeline !== model.timeline), resume.describe());
    if (resume.status === 0) for (const [key, value] of keys) model.certain.set(key, value);
  }
  const { file, key, timeline } = pick(turn.prng, scenario.exports);
  const isChanged = model.certain.get(key) === "changed";
  const imported = await site.run("import", file, "--yes", IN_NAMESPACE);
  turn.say(`an export of timeline ${timeline}: exit code ${imported.status}`);
  assert.ok(imported.status === 0 || imported.status === 6, imported.describe());
  assert.ok(
    imported.status === 6 || !isChanged,
    `import overwrote ${key}, which was changed after the export`,
  );
  if (imported.status === 0) model.certain.set(key, "exported");
}

/** Restores a backup as a second cluster, lists it among the endpoints, and lets it share a bucket. */
export async function mixEndpoints(scenario: Scenario, { prng }: Turn): Promise<void> {
  const { site } = scenario;
  const { spare } = site;
  await site.expect(0, "snapshot", "restore", pick(prng, scenario.backups).file, ...spare.memberArgs);
  spare.start({ "initial-cluster": `${spare.name}=${spare.peerUrl}`, rejoin: "false" });
  await spare.ready();
  const hosts = site.hosts.toSpliced(prng.below(4), 0, spare);
  for (const command of [["cluster", "health"], ["cluster", "status", "--once"], ["doctor"]]) {
    const result = await site.run(...command, ...site.connection(hosts));
    assert.ok(result.status !== 0, `"${command.join(" ")}" passes the endpoints of two clusters`);
    if (command[0] === "doctor")
      assert.ok(
        findingsOf(result).some(({ id }) => id === "clusters-differ"),
        `doctor does not name the two clusters: ${result.stdout}`,
      );
  }
  // A client leaves a slow endpoint out of its comparison, so each attempt needs a new one.
  await site.eventually("a client rejects the endpoints of two clusters", () => {
    const client = site.connect(hosts.map(({ endpoint }) => endpoint));
    return assert.rejects(client.get("any")).finally(() => client.destroy());
  });
  await shareBucket(scenario, spare);
  await spare.loseDisk();
}

/** Saves a backup to S3, and one of another cluster to a subfolder whose name begins like that of a backup. A restore must ignore it. */
async function shareBucket(scenario: Scenario, foreign: Host): Promise<void> {
  const { site } = scenario;
  const url = `s3://bucket/${scenario.newName("backups")}`;
  const save = (dir: string, hosts: Host[]) => {
    const args = ["snapshot", "save", `--dir=${dir}`, "--plaintext", ...site.connection(hosts)];
    return site.eventually("a backup is saved to S3", () => site.expect<{ file: string }>(0, ...args));
  };
  const own = await save(url, site.hosts);
  await save(`${url}/metastore-staging`, [foreign]);
  const dataDir = scenario.newName("kept/trial");
  const { file } = await site.expect<{ file: string }>(0, "snapshot", "restore", url, "--data-dir", dataDir);
  assert.ok(file === own.file, `the restore chose ${file}, which is a backup of another cluster`);
  // The second cluster has a later timeline, as after a recovery that the operator has abandoned.
  await save(url, [foreign]);
  const last = await save(url, site.hosts);
  const again = await site.run("snapshot", "restore", url, "--data-dir", scenario.newName("kept/trial"));
  assert.ok(
    again.status === 2 || again.stdout.includes(last.file),
    `the restore did not choose ${last.file}, and did not ask: ${again.describe()}`,
  );
}

/** Starts a member on a data directory of another Raft log. The cluster must not admit it. */
export async function bringBackDirectory(scenario: Scenario, turn: Turn): Promise<void> {
  const { site, model } = scenario;
  const { path, host } = pick(
    turn.prng,
    scenario.directories.filter(({ log }) => log !== model.log),
  );
  turn.say(path.slice(site.options.folder.length + 1));
  await host.kill();
  renameSync(host.dataDir, site.path("aside"));
  copyDirectory(path, host.dataDir);
  host.start({}, true);
  await assert.rejects(host.client.ready({ timeoutMs: 4_000 }), "the old member has found a quorum");
  const health = await site.run("cluster", "health", ...site.connection(site.hosts, "2s"));
  assert.ok(health.status !== 0, "cluster health passes a member with the data of another timeline");
  await host.loseDisk();
  renameSync(site.path("aside"), host.dataDir);
  await host.restart();
}

/** Lets a member advertise a wrong address: first one without TLS, and then that of another member. */
export async function advertiseWrongly(scenario: Scenario, { prng }: Turn): Promise<void> {
  const { site } = scenario;
  const host = pick(prng, site.hosts);
  const others = site.hosts.filter((other) => other !== host);
  const plain = createServer().on("stream", (stream, headers) => {
    const leak = () => site.fail(`a command sent credentials without TLS, to ${headers[":path"]}`);
    if (headers["token"] !== undefined || headers.authorization !== undefined) leak();
    stream.on("data", (bytes: Buffer) => bytes.includes(rootUser.password) && leak());
    stream.on("error", () => undefined).on("end", () => stream.close());
  });
  const advertise = async (url: string): Promise<void> => {
    await host.restart({ "advertise-client-urls": url });
    await site.eventually(`${host.name} advertises ${url}`, async () => {
      const { members } = await others[0]!.client.cluster.memberList();
      assert.deepEqual(members.find(({ name }) => name === host.name)?.clientUrls, [url]);
    });
  };
  const connection = site.connection(others, "5s");
  await advertise(`http://127.0.0.1:${await listenOnLoopback(plain.unref())}`);
  for (const command of [["cluster", "health", "--cluster"], ["cluster", "status", "--once"], ["doctor"]])
    await site.run(...command, ...connection);
  await advertise(`https://${others[0]!.endpoint}`);
  plain.close();
  await host.kill("SIGTERM");
  const health = await site.run("cluster", "health", "--cluster", ...connection);
  assert.ok(
    health.status !== 0,
    "cluster health --cluster passes a stopped member that advertises another's address",
  );
  await host.restart();
}

/** Checks that the diagnosis names a member that is down, and no other. */
export async function diagnose({ site }: Scenario, down: Host): Promise<void> {
  await site.expect(9, "cluster", "health", ...site.connection(site.hosts, "10s"));
  const doctor = await site.run("doctor", ...site.connection(site.hosts, "10s"));
  const named = findingsOf(doctor).filter(({ id }) => id === "member-down");
  assert.ok(
    doctor.status === 9 && named.length === 1 && named[0]!.member === down.name,
    `doctor does not name ${down.name}: ${doctor.describe()}`,
  );
}
