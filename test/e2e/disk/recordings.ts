/** Runs each scenario once on a healthy disk, and keeps the disk's history and the times of the acknowledgements. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { Disk, DiskOptions, FaultFs } from "./fault-fs.ts";
import { type Command, WAIT_LIMIT_MS } from "./program.ts";
import {
  type FaultWindow,
  installing,
  restore,
  type Scenario,
  type SingleRun,
  type SingleScenario,
  serving,
  type TrioScenario,
} from "./scenarios.ts";
import { type Setup, startSave, startSingle } from "./setup.ts";
import { Trio } from "./trio.ts";
import { noProgress, type Progress, persist, Workload } from "./workload.ts";

/** A position in a trace, from which a power failure must preserve the progress. */
export interface Acknowledgement {
  readonly position: number;
  readonly progress: Progress;
}

export interface Recording {
  readonly disk: Disk;
  readonly trace: readonly string[];
  /** The positions between which faults are injected. */
  readonly window: { readonly start: number; readonly end: number };
  /** The position just before the member was stopped. */
  readonly stopPosition: number;
  readonly acknowledgements: readonly Acknowledgement[];
  /** The progress at the end. */
  readonly progress: Progress;
}

/** Syncs are slow, so that the acknowledgement of a write that did not wait for its sync precedes that sync in the trace. */
const recordedDisk: DiskOptions = { keepsHistory: true, syncDelayMs: 5 };
/** Time for a member to finish its background work, such as the removal of old files. */
export const SETTLE_MS = 500;

class Recorder implements FaultWindow {
  readonly hasFired = false;
  readonly #disk: Disk;
  readonly #acknowledgements: Promise<Acknowledgement>[] = [];
  #start = 0;
  #end: number | undefined;

  constructor(disk: Disk) {
    this.#disk = disk;
  }

  async open(): Promise<void> {
    this.#start = await this.#disk.position();
  }

  async close(): Promise<void> {
    this.#end ??= await this.#disk.position();
  }

  acknowledge(progress: Progress): void {
    this.#acknowledgements.push(this.#disk.position().then((position) => ({ position, progress })));
  }

  async finish(
    scenario: Scenario,
    setup: Setup,
    progress: Progress,
    stopPosition: number,
  ): Promise<Recording> {
    const trace = await this.#disk.trace();
    const start = trace.findIndex((site, i) => i >= this.#start && site.startsWith(scenario.from ?? ""));
    const window = { start, end: this.#end ?? trace.length };
    const sites = trace.slice(start, window.end);
    for (const pattern of scenario.expectedSites(setup)) {
      const isFound = sites.some((site) => pattern.test(site));
      assert.ok(isFound, `no site matches ${pattern}:\n${[...new Set(sites)].join("\n")}`);
    }
    const acknowledgements = await Promise.all(this.#acknowledgements);
    return { disk: this.#disk, trace, window, stopPosition, acknowledgements, progress };
  }
}

/** A run of a scenario with a single member, whose caller must call `killAll`. */
export interface PreparedRun extends SingleRun {
  readonly programs: readonly Command[];
  killAll(): Promise<void>;
}

/** Makes each recording when it is first needed. */
export class Recordings {
  readonly fs: FaultFs;
  readonly #recordings = new Map<string, Promise<Recording>>();
  readonly #backups = new Map<Setup, Promise<{ path: string; progress: Progress }>>();

  constructor(fs: FaultFs) {
    this.fs = fs;
  }

  of(scenario: Scenario, setup: Setup): Promise<Recording> {
    const key = `${scenario.name} ${setup.name}`;
    const recording =
      this.#recordings.get(key) ??
      ("run" in scenario ? this.recordSingle(scenario, setup) : this.#recordTrio(scenario, setup));
    this.#recordings.set(key, recording);
    return recording;
  }

  /** Returns a backup of the state that the serving scenario leaves. */
  backup(setup: Setup): Promise<{ path: string; progress: Progress }> {
    const backup = this.#backups.get(setup) ?? this.#saveBackup(setup);
    this.#backups.set(setup, backup);
    return backup;
  }

  /** Creates the disk with which a scenario begins. If it continues another one, that one's member was killed. */
  async prepare(
    scenario: SingleScenario,
    setup: Setup,
    options: DiskOptions,
    windowOf: (disk: Disk) => FaultWindow,
  ): Promise<PreparedRun> {
    const before = scenario.after && (await this.of(scenario.after, setup));
    const backup = scenario === restore ? await this.backup(setup) : undefined;
    const kill = before && ({ position: before.stopPosition, survivors: "all" } as const);
    const disk = await this.fs.createDisk(options, before?.disk, kill);
    const programs: Command[] = [];
    return {
      setup,
      disk,
      workload: new Workload((before ?? backup)?.progress),
      window: windowOf(disk),
      backup: backup?.path ?? "",
      programs,
      track: (program) => {
        programs.push(program);
        return program;
      },
      killAll: async () => {
        await disk.heal();
        await Promise.all(programs.map((program) => program.kill()));
      },
    };
  }

  async recordSingle(scenario: SingleScenario, setup: Setup, options = recordedDisk): Promise<Recording> {
    const run = await this.prepare(scenario, setup, options, (disk) => new Recorder(disk));
    const { workload, disk } = run;
    const recorder = run.window as Recorder;
    workload.onAcknowledged = () => recorder.acknowledge(workload.acknowledged);
    // A backup counts as acknowledged only when its restore has finished.
    if (scenario !== restore) workload.onAcknowledged();
    try {
      const member = await scenario.run(run);
      await sleep(SETTLE_MS);
      const stopPosition = await disk.position();
      await member.stop();
      return await recorder.finish(scenario, setup, workload.acknowledged, stopPosition);
    } finally {
      await run.killAll();
    }
  }

  async #recordTrio(scenario: TrioScenario, setup: Setup): Promise<Recording> {
    const trio = await Trio.start(this.fs, setup, recordedDisk);
    const { workload, healthy, disk } = trio;
    const recorder = new Recorder(disk);
    try {
      recorder.acknowledge(noProgress);
      await persist(WAIT_LIMIT_MS, () => workload.write(healthy[0].client, 3));
      await persist(WAIT_LIMIT_MS, () => workload.verify(trio.subject.client));
      // A member that stops cleanly has written everything that it has applied.
      await trio.subject.stop();
      recorder.acknowledge(workload.acknowledged);
      await trio.restartSubject().ready();
      await scenario.runInTrio(trio, recorder);
      await sleep(SETTLE_MS);
      await recorder.close();
      if (scenario === installing) {
        // Without the third member, every acknowledged write must be on the recorded disk.
        await healthy[1].kill();
        workload.onAcknowledged = () => recorder.acknowledge(workload.acknowledged);
        await persist(WAIT_LIMIT_MS, () => workload.write(healthy[0].client, 5));
      }
      return await recorder.finish(scenario, setup, workload.acknowledged, await disk.position());
    } finally {
      await trio.close(disk);
    }
  }

  async #saveBackup(setup: Setup): Promise<{ path: string; progress: Progress }> {
    const { disk: source, trace, progress } = await this.of(serving, setup);
    const disk = await this.fs.createDisk({}, source, { position: trace.length, survivors: "all" });
    const member = startSingle(setup, disk);
    try {
      const path = join(this.fs.folder, `${setup.name}.backup`);
      await member.ready();
      await startSave(member, path).succeed();
      return { path, progress };
    } finally {
      await member.kill();
      await disk.remove();
    }
  }
}
