/**
 * The incidents of `incident-drill.ts`. Each breaks a running cluster and repairs it with the commands of
 * docs/operations/troubleshooting.md.
 */

import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { revisionFloorAt } from "../../../../src/lib/timeline.ts";
import { until } from "../../../support/harness/polling.ts";
import { type Hosts, runbook } from "../harness/index.ts";
import type { Writers } from "./writers.ts";

/** A running cluster of n1 to n3, its clients, and a function that reports progress. */
export interface IncidentContext {
  readonly hosts: Hosts;
  readonly writers: Writers;
  readonly log: (text: string) => void;
}

export interface Incident {
  readonly title: string;
  /**
   * Causes the incident, checks the documented symptoms and runs the documented fix. The cluster is healthy
   * again afterwards.
   */
  readonly run: (context: IncidentContext) => Promise<void>;
}

const blockOf = (section: string, index = 0): string =>
  runbook.get(section)?.[index] ??
  assert.fail(`the troubleshooting guide has no command block ${index} under "${section}"`);
const serveCommands = blockOf("Example cluster").trim().split("\n");
const [first, second, third] = serveCommands as [string, string, string];
const names = ["n1", "n2", "n3"] as const;
const peerUrl = (host: number, scheme = "http"): string => `${scheme}://10.0.0.${host}:2380`;
const allPeers = names.map((name, i) => `${name}=${peerUrl(i + 1)}`).join(",");

/**
 * The incidents in the order in which they run. The first two discard data on purpose; the others must not
 * lose a write.
 */
export const incidents: readonly Incident[] = [
  {
    title: "a cluster is bootstrapped again, at first while one old data directory remains",
    run: bootstrapAgain,
  },
  {
    title: "a backup is restored next to empty members, then again next to a directory of the first restore",
    run: restore,
  },
  { title: "one disk is lost during a power failure", run: loseDiskAndPower },
  {
    title: "the majority is lost, and the cluster is regrown with a mistyped URL and a missing --join",
    run: loseMajority,
  },
  { title: "the data directories of two members are swapped", run: swapDirectories },
  { title: "a member is started on a copy of another member's data directory", run: copyDirectory },
  { title: "members are replaced", run: replaceMembers },
  { title: "all peer URLs are updated before any member moves", run: (context) => moveAll(context) },
  { title: "the members switch their peer URLs from http to https, one at a time", run: moveAllToHttps },
];

async function bootstrapAgain({ hosts, writers, log }: IncidentContext): Promise<void> {
  for (const name of names) await hosts.stop(name);
  await hosts.loseDisk("n1", "n2");
  const alreadyLogged = hosts.readLog("n1").length;
  const wiped = [first, second].map((line) => assertStartFails(hosts, line, /has already been bootstrapped/));
  await waitForLogLine(hosts, "n1", "a new cluster forms only when every listed member", alreadyLogged);
  const survivor = hosts.serve(third);
  await Promise.all(wiped);
  await hosts.loseDisk(...names);
  await survivor;
  log(`${writers.rollBackTo(new Map())} writes discarded on purpose: the cluster starts empty`);
  await hosts.runBlock(serveCommands.join("\n"));
  await writers.waitForProgress();
}

async function restore({ hosts, writers, log }: IncidentContext): Promise<void> {
  const restored = (host: number): string =>
    `metastore snapshot restore backup.snap --data-dir n${host}.metastore --name n${host} --initial-cluster ${allPeers} --initial-advertise-peer-urls ${peerUrl(host)}`;
  await hosts.runBlock("metastore snapshot save backup.snap");
  const kept = writers.upTo(await revisionOf(hosts, "backup.snap"));
  await writers.waitForProgress();
  await hosts.loseDisk(...names);

  const empty = [second, third].map((line) => assertStartFails(hosts, line, /expects this member/));
  await hosts.runBlock(restored(1));
  const alone = hosts.serve(first);
  await Promise.all(empty);
  await hosts.loseDisk("n2", "n3");
  log(`${writers.rollBackTo(kept)} writes discarded on purpose: they were made after the backup`);
  await hosts.runBlock([restored(2), restored(3), second, third].join("\n"));
  assert.equal((await alone).exitCode, 0);
  await writers.waitForProgress();
  assert.deepEqual(
    await writers.findLostWrites(),
    [],
    "the restored cluster must have every write up to the backup's revision",
  );

  for (const name of names) await hosts.stop(name);
  await hosts.loseDisk("n1", "n2");
  log(`${writers.rollBackTo(kept)} writes discarded on purpose: the same backup is restored again`);
  await hosts.runBlock([restored(1), restored(2)].join("\n"));
  await hosts.runBlock(`${first}\n${second}`);
  await writers.waitForProgress();
  await assertStartFails(hosts, third, /belongs to a different cluster.*restore the backup that they used/s);
  await hosts.runBlock(blockOf("The data directory belongs to another cluster"));
}

async function loseDiskAndPower({ hosts, writers }: IncidentContext): Promise<void> {
  await hosts.stop("n1");
  await writers.waitForProgress();
  await hosts.kill("n2", "n3");
  await hosts.loseDisk("n3");
  const stale = hosts.serve(first);
  const wiped = /has already been bootstrapped, and the data directory does not hold its data/;
  await assertStartFails(hosts, third, wiped);
  await hosts.runBlock(second);
  assert.equal((await stale).exitCode, 0);
  await writers.waitForProgress();
  await hosts.runBlock(blockOf("A member has already been bootstrapped"));
}

async function loseMajority({ hosts, writers }: IncidentContext): Promise<void> {
  const section = "A majority is permanently lost";
  await hosts.loseDisk("n2");
  // After the next acknowledged write, both n1 and n3 have every write so far.
  await writers.waitForProgress();
  await hosts.kill("n3");
  await hosts.stop("n1");
  const alreadyLogged = hosts.readLog("n1").length;
  const waits = hosts.serve(first);
  await waitForLogLine(
    hosts,
    "n1",
    "no quorum: 2 of 3 voting members are needed, and 1 can be reached",
    alreadyLogged,
  );
  await hosts.stop("n1");
  await waits;
  await hosts.runBlock(blockOf(section));
  const rescued = await revisionOf(hosts, "rescued.snap");
  assert.equal(
    writers.upTo(rescued).size,
    writers.acknowledged.size,
    "the backup of the surviving member must have every acknowledged write",
  );
  const floor = revisionFloorAt(Date.now());
  await hosts.runBlock(blockOf(section, 1));
  await writers.waitForProgress();
  assert.ok(
    floor > rescued && [...writers.acknowledged.values()].some((revision) => revision > floor),
    "the recovery must skip the revisions that the lost members may have used",
  );
  await assertStartFails(hosts, third, /the member has been permanently removed from the cluster/);
  await hosts.loseDisk("n3");

  // Add a second voter with a peer URL at which no member listens.
  await hosts.runBlock(`metastore member add n2 --peer-urls ${peerUrl(4)}`);
  await writers.waitForProgress();
  const { output } = await hosts.run("metastore member list");
  const [, id] = /^(\w+), unstarted/m.exec(output) ?? assert.fail(output);
  const [, serveSecond = ""] = blockOf(section, 2).split("\n");
  await hosts.runBlock(`metastore member update ${id} --peer-urls ${peerUrl(2)}\n${serveSecond}`);
  await until(
    async () => {
      const { output } = await hosts.run("metastore member list");
      return /n2.*false$/m.test(output);
    },
    "n2 is promoted to voter",
    20_000,
  );

  await hosts.runBlock(`metastore member add n3 --peer-urls ${peerUrl(3)} --learner`);
  await assertStartFails(hosts, third, /expects this member.*--initial-cluster-state=existing/s);
  await hosts.runBlock(`${blockOf("A new member does not join")}metastore member promote n3`);
}

async function swapDirectories({ hosts }: IncidentContext): Promise<void> {
  await hosts.stop("n2");
  await hosts.stop("n3");
  await assertStartFails(hosts, `${second} --data-dir n3.metastore`, /is the data directory of member n3 /);
  await assertStartFails(hosts, `${third} --data-dir n2.metastore`, /is the data directory of member n2 /);
  await hosts.runBlock(blockOf("The data directory belongs to another member"));
}

async function copyDirectory({ hosts, writers }: IncidentContext): Promise<void> {
  await hosts.stop("n1");
  cpSync(join(hosts.folder, "n1.metastore"), join(hosts.folder, "n4.metastore"), { recursive: true });
  await hosts.runBlock(first);
  await writers.waitForProgress();
  const copy = `metastore serve --name n4 --listen-client-urls http://10.0.0.4:2379 --initial-advertise-peer-urls ${peerUrl(4)} --initial-cluster ${allPeers},n4=${peerUrl(4)}`;
  await assertStartFails(hosts, copy, /member n1 .*is already running.*metastore member add/s);
  await hosts.loseDisk("n4");
}

async function replaceMembers({ hosts, writers }: IncidentContext): Promise<void> {
  await hosts.kill("n2");
  const { exitCode, output } = await hosts.run(
    `metastore member replace n3 --name n4 --peer-urls ${peerUrl(4)}`,
  );
  assert.notEqual(exitCode, 0, output);
  assert.match(output, /might lose it without n3 .*: \d+ of \d+ voting members are needed/);
  await hosts.runBlock(second);
  await hosts.loseDisk("n3");
  await hosts.runBlock(blockOf("One member is permanently lost"));
  await writers.waitForProgress();
  const [, serveThird = ""] = blockOf("A member has already been bootstrapped").split("\n");
  await hosts.runBlock(`metastore member replace n4 --name n3 --peer-urls ${peerUrl(3)}\n${serveThird}`);
  await hosts.loseDisk("n4");
}

/**
 * Updates the peer URLs of all members before the first one moves. Open connections keep working until a
 * member stops.
 */
async function moveAll({ hosts, writers }: IncidentContext): Promise<void> {
  for (const [i, name] of names.entries()) {
    await hosts.runBlock(`metastore member update ${name} --peer-urls ${peerUrl(i + 4)}`);
    await writers.waitForProgress();
  }
  await waitUntilHealthy(hosts);
  for (const [i, name] of names.entries()) {
    await hosts.stop(name);
    await hosts.runBlock(serveCommandAfterMove(i));
    await writers.waitForProgress();
  }
  await waitUntilHealthy(hosts);
}

const tlsFixture = (name: string): string =>
  fileURLToPath(new URL(`../../../support/fixtures/tls/localhost.${name}.pem`, import.meta.url));
const certificates = `--peer-cert-file ${tlsFixture("cert")} --peer-key-file ${tlsFixture("key")} --peer-trusted-ca-file ${tlsFixture("cert")}`;

async function moveAllToHttps({ hosts, writers }: IncidentContext): Promise<void> {
  for (const [i, name] of names.entries()) {
    await hosts.runBlock(`metastore member update ${name} --peer-urls ${peerUrl(i + 4, "https")}`);
    await hosts.stop(name);
    await writers.waitForProgress();
    await hosts.runBlock(`${serveCommandAfterMove(i, "https")} ${certificates}`);
    await writers.waitForProgress();
  }
  await waitUntilHealthy(hosts);
}

/** Returns the command that starts member `index` (from 0) at its new peer URL. */
function serveCommandAfterMove(index: number, scheme = "http"): string {
  return serveCommands[index]!.replaceAll(peerUrl(index + 1), peerUrl(index + 4, scheme));
}

/** Runs a `serve` command and asserts that the member exits with a message that matches `reason`. */
async function assertStartFails(hosts: Hosts, line: string, reason: RegExp): Promise<void> {
  const { exitCode, output } = await hosts.serve(line);
  assert.notEqual(exitCode, 0, `the member should have failed to start: ${line}`);
  assert.match(output, reason);
}

/** Waits until the log of member `name` contains `text` at or after the character offset `after`. */
async function waitForLogLine(hosts: Hosts, name: string, text: string, after = 0): Promise<void> {
  await until(() => hosts.readLog(name).includes(text, after), `${name} logs "${text}"`, 20_000);
}

async function waitUntilHealthy(hosts: Hosts): Promise<void> {
  await until(
    async () => {
      const { exitCode } = await hosts.run("metastore cluster health --cluster");
      return exitCode === 0;
    },
    "all members are healthy",
    20_000,
  );
}

async function revisionOf(hosts: Hosts, backup: string): Promise<number> {
  const { output } = await hosts.run(`metastore snapshot status ${backup} -o json`);
  return (JSON.parse(output) as { revision: number }).revision;
}
