/** The steps that begin a new timeline: restores, forced recoveries and wipes. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdirSync, readdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { appUser } from "./applications.ts";
import { fixed, type Point, restored } from "./model.ts";
import { type KeptDirectory, pick, type Scenario, type Turn } from "./scenario.ts";
import { readKeys } from "./services.ts";
import { copyDirectory, findingsOf, type Host, initialClusterOf } from "./site.ts";

/** A wiped cluster is written to until it has passed the old revision, if that takes at most this many writes. */
const CATCH_UP_WRITES_MAX = 2_000;

export async function restoreBackup(scenario: Scenario, turn: Turn): Promise<void> {
  const { backups, site } = scenario;
  const backup = pick(turn.prng, backups);
  await loseCluster(scenario, turn);
  let { file } = backup;
  if (backup === backups.at(-1)) {
    // The directory stands for its last backup. If it holds several timelines, the command may ask for a file instead.
    const trial = await site.run(
      "snapshot",
      "restore",
      "backups",
      "--data-dir",
      scenario.newName("kept/trial"),
    );
    assert.ok(trial.status === 0 || backups[0]!.timeline !== backup.timeline, trial.describe());
    if (trial.status === 0) file = "backups";
  }
  turn.say(`${file}, from timeline ${backup.timeline}`);
  await restoreFile(
    scenario,
    turn,
    file,
    restored(backup.point, ({ isInBackups }) => isInBackups),
  );
  if (backup.hasOtherPassword) await repairPassword(scenario);
}

/** Follows a runbook that was written for etcd, with or without the bump that etcd recommends. */
export async function restoreWithEtcdutl(scenario: Scenario, turn: Turn): Promise<void> {
  const { backups, site, model } = scenario;
  const backup = pick(turn.prng, backups);
  // etcd's amount would take a cluster that was recovered minutes ago ahead of the clock. That is a known limit, because a later restore
  // without the old data directories then reuses revisions.
  const amount = backup.timeline === 0 ? 1_000_000_000 : 1_000;
  const bump = pick(turn.prng, [[], [`--bump-revision=${amount}`, "--mark-compacted"]]);
  await loseCluster(scenario, turn);
  turn.say(`${backup.file}, from timeline ${backup.timeline} ${bump.join(" ")}`);
  for (const { name, dataDir, peerUrl } of site.hosts) {
    // etcdutl rejects a directory that contains lost+found.
    rmSync(dataDir, { recursive: true, force: true });
    const member = [`--name=${name}`, `--data-dir=${dataDir}`, `--initial-advertise-peer-urls=${peerUrl}`];
    const cluster = `--initial-cluster=${initialClusterOf(site.hosts)}`;
    const args = ["snapshot", "restore", site.path(backup.file), ...member, cluster, ...bump];
    await promisify(execFile)("etcdutl", args);
  }
  for (const host of site.hosts) host.start();
  // etcd's tools keep no history.
  await adopt(
    scenario,
    pick(turn.prng, site.hosts),
    restored(backup.point, () => false),
  );
  model.log = model.timeline;
  if (backup.hasOtherPassword) await repairPassword(scenario);
}

async function repairPassword(scenario: Scenario): Promise<void> {
  await scenario.applications.meetWrongPassword();
  await scenario.setPassword(appUser.name, appUser.password);
}

export async function restoreArchive(scenario: Scenario, turn: Turn): Promise<void> {
  const { archive, site } = scenario;
  const { prng } = turn;
  const mark = pick(prng, archive.marks);
  const target = pick(prng, [
    [],
    [],
    [`--at=${mark.time}`],
    [`--at=${mark.time}`],
    [`--rev=${mark.revision}`],
  ]);
  const point = target.length === 0 ? archive.latest : mark.point;
  turn.say(target.length === 0 ? "the latest point" : `point ${archive.marks.indexOf(mark)} with ${target}`);
  await loseCluster(scenario, turn);
  const restore = ["archive", "restore", "archive", "--identity=key.txt", ...target];
  const { timeline } = target.length === 0 ? archive.marks.at(-1)! : mark;
  /** A base has the store of a member, but not its change log. */
  const sinceBaseOf = (chain: string | undefined): Point =>
    restored(
      point,
      (mistake) =>
        mistake.timeline === timeline && mistake.revision > baseRevisionOf(site.path("archive"), chain),
    );
  if (prng.below(3) === 0) {
    const file = scenario.newName("kept/replayed");
    const { chain } = await site.expect<{ chain: string }>(0, ...restore, "--output", file);
    return await restoreFile(scenario, turn, file, sinceBaseOf(chain));
  }
  const host = pick(prng, site.hosts);
  const { chain } = await restoreOn(scenario, turn, host, restore);
  await startAlone(scenario, turn, host, sinceBaseOf(chain));
}

/** The chain is unknown if a run that was to be killed has completed the restore. */
function baseRevisionOf(archive: string, chain: string | undefined): number {
  if (chain === undefined) return Number.POSITIVE_INFINITY;
  const folder = readdirSync(archive).find((name) => name.endsWith(chain))!;
  const manifest = readdirSync(join(archive, folder)).find((name) => name.startsWith("manifest-"))!;
  return Number(/-r(\d+)-/.exec(manifest)![1]);
}

/** Continues with one member, which has sometimes missed the last writes. */
export async function forceRecovery(scenario: Scenario, turn: Turn): Promise<void> {
  const { site, directories } = scenario;
  const survivor = pick(turn.prng, site.hosts);
  const isBehind = turn.prng.below(3) > 0;
  if (isBehind) {
    turn.say(`${survivor.name} has missed writes`);
    await survivor.kill();
    for (let i = 0; i < 3; i++) await scenario.applications.writeOnce();
  }
  await loseCluster(scenario, turn, survivor, async () => {
    if (!isBehind || !scenario.hasTimelines) return;
    // Both other members have every acknowledged write.
    const ahead = site.hosts.find((host) => host !== survivor)!;
    const older = directories.filter(({ host }) => host !== ahead).slice(-3);
    const paths = [survivor.dataDir, ...older.map(({ path }) => path), ahead.dataDir];
    const doctor = await site.run(
      "doctor",
      ...paths.map((path) => `--data-dir=${path}`),
      ...site.connection(site.hosts, "2s"),
    );
    const newest = findingsOf(doctor).find(({ id }) => id === "newest-data");
    assert.ok(
      doctor.status === 4 && newest?.member === ahead.name,
      `${ahead.name} has the newest data, but ${doctor.describe()}`,
    );
  });
  await force(scenario, turn, directories.at(-1)!);
}

export async function forceOldDirectory(scenario: Scenario, turn: Turn): Promise<void> {
  await loseCluster(scenario, turn);
  await force(scenario, turn, pick(turn.prng, scenario.directories));
}

/**
 * Creates an empty cluster. The clients return only when its revision no longer reveals that. After a recovery, the revision is too high
 * for that, so the step wipes twice.
 */
export async function wipe(scenario: Scenario, turn: Turn): Promise<void> {
  const { site, model, applications } = scenario;
  await loseCluster(scenario, turn);
  const passed = model.revision + 20;
  applications.disconnect(true);
  await scenario.bootstrap();
  applications.allowLowerRevisions();
  model.recover({ certain: new Map(), possible: new Set() }, await readKeys(site, site.admin));
  model.log = model.timeline;
  model.wipes.add(model.timeline);
  await scenario.put(scenario.newName("data/first"), "after a wipe");
  if (passed > CATCH_UP_WRITES_MAX) {
    turn.say("again, because the old revision is out of reach");
    await scenario.check();
    return await wipe(scenario, turn);
  }
  while (model.revision < passed)
    await Promise.all(Array.from({ length: 20 }, () => scenario.put("data/padding", "")));
}

/** Kills all members during writes, and empties their hosts. The data directory of one member is kept. */
async function loseCluster(
  scenario: Scenario,
  { prng }: Turn,
  kept = pick(prng, scenario.site.hosts),
  examine?: () => Promise<void>,
): Promise<void> {
  const { site, model, directories } = scenario;
  // `--force-new-cluster` cannot distinguish an old copy of a recovered single member from a flag that was left in place.
  const isKept = site.running.length > 1;
  await Promise.all(site.hosts.map((host) => host.kill()));
  await scenario.applications.stopWriter();
  await examine?.();
  if (isKept) {
    const path = site.path(scenario.newName(`kept/${kept.name}`));
    renameSync(kept.dataDir, path);
    directories.push({ path, host: kept, point: fixed(scenario.checked), log: model.log });
  }
  for (const host of site.hosts) {
    await host.loseDisk();
    // Every new ext4 volume has this directory.
    if (prng.below(4) === 0) mkdirSync(join(host.dataDir, "lost+found"), { recursive: true });
  }
}

async function restoreOn(
  scenario: Scenario,
  turn: Turn,
  host: Host,
  command: readonly string[],
): Promise<{ readonly chain?: string }> {
  const args = [...command, ...host.memberArgs];
  await scenario.interruptOnce(turn, args);
  const repeat = turn.disturbance === "the command is killed" ? ["--if-empty"] : [];
  const result = await scenario.site.expect<{ command?: string; chain?: string }>(0, ...args, ...repeat);
  assert.doesNotMatch(result.command ?? "", /http:\/\//, "the printed start command has no TLS");
  return result;
}

async function restoreFile(scenario: Scenario, turn: Turn, file: string, point: Point): Promise<void> {
  const { site, model } = scenario;
  const restore = ["snapshot", "restore", file];
  if (turn.prng.below(3) === 0) {
    const host = pick(turn.prng, site.hosts);
    await restoreOn(scenario, turn, host, restore);
    return await startAlone(scenario, turn, host, point);
  }
  restore.push("--initial-cluster", initialClusterOf(site.hosts));
  await Promise.all(site.hosts.map((host) => restoreOn(scenario, turn, host, restore)));
  for (const host of site.hosts) host.start();
  await adopt(scenario, pick(turn.prng, site.hosts), point);
  model.log = model.timeline;
}

async function force(
  scenario: Scenario,
  turn: Turn,
  { path, host, point, log }: KeptDirectory,
): Promise<void> {
  const { site, model } = scenario;
  turn.say(`from ${path.slice(site.options.folder.length + 1)}`);
  copyDirectory(path, host.dataDir);
  const flag = site.options.isRejoining ? { "recover-from": host.name } : { "force-new-cluster": "true" };
  await startAlone(scenario, turn, host, point, flag);
  model.log = log;
  model.compact();
  // Either flag acts again only after a start without it.
  await host.restart();
}

/** Starts the only member that has data, and lets the others join it. */
async function startAlone(
  scenario: Scenario,
  turn: Turn,
  host: Host,
  point: Point,
  flags = {},
): Promise<void> {
  const { site, model } = scenario;
  const others = site.hosts.filter((other) => other !== host);
  host.start({
    "initial-cluster": initialClusterOf(site.options.isRejoining ? site.hosts : [host]),
    ...flags,
  });
  if (site.options.isRejoining) for (const other of others) other.start();
  await adopt(scenario, host, point);
  model.log = model.timeline;
  scenario.applications.startWriter();
  if (site.options.isRejoining) for (const other of others) await other.ready();
  else if (!turn.isDiscardedNext) for (const other of others) await scenario.join(other);
}

/** Checks the first response and the content of a recovered cluster, and continues the model from there. */
async function adopt({ site, model }: Scenario, host: Host, source: Point): Promise<void> {
  const { revisionMax } = model;
  const { revision } = await host.ready();
  assert.ok(
    revision > revisionMax,
    `the recovered cluster is at revision ${revision}, but clients have seen ${revisionMax}`,
  );
  model.recover(source, await readKeys(site, host.client));
  model.see(revision);
}
