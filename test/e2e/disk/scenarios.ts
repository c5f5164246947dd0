/**
 * The parts of a member's life during which its disk fails. Each scenario first runs on a healthy disk, whose trace shows
 * the sites. It then runs again for every fault, and may throw at any point once the fault has fired.
 */

import { join } from "node:path";
import { until } from "../../support/harness/polling.ts";
import type { Disk } from "./fault-fs.ts";
import { type Command, type Member, WAIT_LIMIT_MS } from "./program.ts";
import { type Setup, SNAPSHOT_COUNT, startRestore, startSave, startSingle } from "./setup.ts";
import type { Trio } from "./trio.ts";
import { outlastStalls, persist, type Workload } from "./workload.ts";

/** The part of a scenario in which the disk may fail. It also records whether a fault has occurred. */
export interface FaultWindow {
  open(): Promise<void>;
  close(): Promise<void>;
  readonly hasFired: boolean;
}

/** One run of a scenario with a single member. */
export interface SingleRun {
  readonly setup: Setup;
  readonly disk: Disk;
  readonly workload: Workload;
  readonly window: FaultWindow;
  /** Path of a backup with the workload's state. Only the restore scenario has one. */
  readonly backup: string;
  /** Registers a process as the one that uses the disk now. */
  track<T extends Command>(program: T): T;
}

interface ScenarioBase {
  readonly name: string;
  /** Sites that the trace must contain, so that a scenario cannot silently stop covering what it is for. */
  expectedSites(setup: Setup): readonly RegExp[];
  /** Whether a site that both engines have is tested with each, because the engine works while the fault fires. */
  readonly hasSitesPerEngine?: boolean;
  /** Sites that get no faults, because they belong to another scenario. */
  readonly foreignSites?: RegExp;
  /** A prefix of the site at which the fault window really opens. */
  readonly from?: string;
}

export interface SingleScenario extends ScenarioBase {
  /** The scenario that leaves the disk with which this one begins. Without one, the disk is empty. */
  readonly after?: SingleScenario;
  /** Runs the scenario. The caller then stops the member that it returns, still within the fault window. */
  run(run: SingleRun): Promise<Member>;
}

export interface TrioScenario extends ScenarioBase {
  runInTrio(trio: Trio, window: FaultWindow): Promise<void>;
}

export type Scenario = SingleScenario | TrioScenario;

const start = (run: SingleRun): Promise<Member> => run.track(startSingle(run.setup, run.disk)).ready();

/** Waits until the member has logged a message more than `count` times, unless the fault may have prevented that. */
async function untilLogged(
  member: Member,
  message: string,
  count: number,
  window: FaultWindow,
): Promise<void> {
  const isOver = (): boolean => member.countLogged(message) > count || window.hasFired || !member.isRunning;
  await until(isOver, `the member logs "${message}"`, WAIT_LIMIT_MS);
}

/** Makes `member` switch segments, take a snapshot, compact, rewrite its database and read its history. The writes go through `entry`. */
async function serve(
  { member, entry, isCompacting }: { member: Member; entry: Member; isCompacting: boolean },
  workload: Workload,
  window: FaultWindow,
): Promise<void> {
  const snapshotCount = member.countLogged("saved snapshot");
  await window.open();
  await workload.fillSegment(entry.client, { isCompacting });
  await untilLogged(member, "saved snapshot", snapshotCount, window);
  await workload.compact(entry.client);
  await outlastStalls(() => member.client.maintenance.defragment());
  await outlastStalls(() => member.client.maintenance.hashKv(0));
}

const servingSites = ({ engine }: Setup): RegExp[] => [
  /^sync .*\.wal$/,
  /^rename .*wal\/.*\.tmp$/,
  /^rename .*\.wal$/,
  ...(engine === "memory" ? [/^write .*snap\//] : [/^write .*\.sst$/, /^read .*\.sst$/, /^remove .*\.sst$/]),
];

export const firstStart: SingleScenario = {
  name: "first-start",
  expectedSites: () => [/^rename data\/member\.tmp$/, /^sync .*\.wal$/],
  async run(run) {
    await run.window.open();
    const member = await start(run);
    // The next start replays these entries, and then takes a snapshot.
    await run.workload.write(member.client, SNAPSHOT_COUNT / 2);
    await run.workload.verify(member.client);
    return member;
  },
};

export const serving: SingleScenario = {
  name: "serving",
  hasSitesPerEngine: true,
  after: firstStart,
  expectedSites: (setup) => [
    ...servingSites(setup),
    ...(setup.engine === "memory" ? [/^read .*\.snap$/] : []),
  ],
  async run(run) {
    const member = await start(run);
    await untilLogged(member, "saved snapshot", 0, run.window);
    // Without a compaction in between, the memory engine copies from its previous snapshot.
    await serve(
      { member, entry: member, isCompacting: run.setup.engine !== "memory" },
      run.workload,
      run.window,
    );
    // The next start replays these entries, and then takes a snapshot.
    await run.workload.write(member.client, SNAPSHOT_COUNT / 2);
    await run.workload.verify(member.client);
    return member;
  },
};

export const restart: SingleScenario = {
  name: "restart",
  after: serving,
  expectedSites: ({ engine }) => [
    /^read .*\.wal$/,
    engine === "memory" ? /^read .*\.snap$/ : /^read .*\.sst$/,
  ],
  async run(run) {
    await run.window.open();
    const member = await start(run);
    await run.workload.verify(member.client);
    await run.workload.write(member.client, 3);
    await untilLogged(member, "saved snapshot", 0, run.window);
    return member;
  },
};

export const restore: SingleScenario = {
  name: "restore",
  expectedSites: () => [/^rename data\/member\.restore$/],
  async run(run) {
    await run.window.open();
    await run.track(startRestore(run.setup, run.disk, run.backup)).succeed();
    run.workload.onAcknowledged();
    await run.window.close();
    const member = await start(run);
    await run.workload.verify(member.client);
    await run.workload.write(member.client, 3);
    return member;
  },
};

export const backupPathOn = (disk: Disk): string => join(disk.path, "backup");

export const backingUp: SingleScenario = {
  name: "backing-up",
  after: firstStart,
  foreignSites: / data\//,
  expectedSites: () => [/^rename backup/],
  async run(run) {
    const member = await start(run);
    await run.window.open();
    await run.track(startSave(member, backupPathOn(run.disk))).succeed();
    await run.window.close();
    return member;
  },
};

export const leading: TrioScenario = {
  name: "leading",
  hasSitesPerEngine: true,
  expectedSites: servingSites,
  async runInTrio(trio, window) {
    await trio.elect(trio.subject);
    await serve({ member: trio.subject, entry: trio.healthy[0], isCompacting: true }, trio.workload, window);
  },
};

export const installing: TrioScenario = {
  name: "installing",
  hasSitesPerEngine: true,
  from: "create data/member/snap/",
  expectedSites: ({ engine }) => [
    /^write .*snap\//,
    /^read .*\.snap$/,
    ...(engine === "rocksdb" ? [/^truncate .*\.sst$/] : []),
  ],
  async runInTrio(trio, window) {
    const { workload, healthy } = trio;
    await trio.elect(healthy[0]);
    await trio.subject.stop();
    await persist(WAIT_LIMIT_MS, () => workload.step(healthy[0].client, "bulk"));
    await persist(WAIT_LIMIT_MS, () => workload.write(healthy[0].client, SNAPSHOT_COUNT));
    await window.open();
    const member = await trio.restartSubject().ready();
    await untilLogged(member, "applied snapshot", 0, window);
    // RocksDB may merge its files on its own after an installation. Requesting that gives every run the same sites.
    if (trio.setup.engine === "rocksdb") await outlastStalls(() => member.client.maintenance.defragment());
  },
};

/** Returns the scenarios in which a setup can differ from the others. */
export function scenariosOf({ hasAutoTls, hasWalDir, engine }: Setup): readonly Scenario[] {
  if (hasAutoTls) return [firstStart, restart];
  const common = [firstStart, serving, restart, restore, leading, installing];
  return engine === "memory" && !hasWalDir ? [...common, backingUp] : common;
}
