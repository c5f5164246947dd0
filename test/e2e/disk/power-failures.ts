/** Cuts the power at a point of a recording, and checks the member that starts on what remains. */

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import type { Prng } from "../../../src/lib/prng.ts";
import { type Case, pick, randomFor } from "./case.ts";
import type { Disk, PowerFailure } from "./fault-fs.ts";
import { Command, type Member } from "./program.ts";
import type { Recording, Recordings } from "./recordings.ts";
import { backingUp, backupPathOn, installing, restart, restore, type Scenario } from "./scenarios.ts";
import { type Setup, startRestore, startSingle, storageFlags } from "./setup.ts";
import { Workload } from "./workload.ts";

/** Starts a member, checks its data, checks that it accepts writes, and kills it. */
export async function assertRecovers(member: Member, workload: Workload): Promise<void> {
  try {
    await member.ready();
    await workload.verify(member.client);
    await workload.write(member.client, 1);
  } finally {
    await member.kill();
  }
}

/** Checks that a backup is complete if it exists, and that it exists if it was reported as saved. */
export async function assertBackup(disk: Disk, isSaved: boolean): Promise<void> {
  const path = backupPathOn(disk);
  if (isSaved || existsSync(path)) await new Command(["snapshot", "status", path]).succeed();
}

export async function powerFailureCases(
  recordings: Recordings,
  scenario: Scenario,
  setup: Setup,
  { seed, count }: { readonly seed: number; readonly count: number },
): Promise<Case[]> {
  const recording = await recordings.of(scenario, setup);
  return Array.from({ length: count }, (_, index) => {
    const failure = choosePowerFailure(recording, randomFor(seed, `${scenario.name} ${setup.name} ${index}`));
    const last = recording.trace[failure.position - 1] ?? "nothing";
    return {
      stableName: `#${index}`,
      title: `#${index} after "${last}" at ${failure.position}, survivors: ${failure.survivors}`,
      run: () => checkPowerFailure(recordings, scenario, setup, recording, failure),
    };
  });
}

/**
 * Chooses the moment of an acknowledgement, or one next to an operation that changes the disk. The site is chosen first,
 * so that a rare operation such as a rename is as likely as a write to the log.
 */
function choosePowerFailure({ trace, window, acknowledgements }: Recording, random: Prng): PowerFailure {
  const positions = [...trace.keys()].filter(
    (i) => i >= window.start && !/^(read|list) |\/LOG\b/.test(trace[i]!),
  );
  const site = pick(random, [...new Set(positions.map((i) => trace[i]))]);
  const atSite = pick(
    random,
    positions.filter((i) => trace[i] === site),
  );
  const position = random.below(4) === 0 ? pick(random, acknowledgements).position : atSite + random.below(2);
  const survivors = pick(random, ["none", "names", "random", "random"] as const);
  return { position, survivors, seed: random.below(2 ** 32) };
}

async function checkPowerFailure(
  recordings: Recordings,
  scenario: Scenario,
  setup: Setup,
  recording: Recording,
  failure: PowerFailure,
): Promise<string> {
  const createFailedDisk = () => recordings.fs.createDisk({}, recording.disk, failure);
  const disk = await createFailedDisk();
  try {
    if (scenario === backingUp) {
      await assertBackup(disk, failure.position >= recording.window.end);
      return "has a complete backup or none";
    }
    const acknowledged = recording.acknowledgements.findLast(({ position }) => position <= failure.position);
    if (acknowledged === undefined && scenario === restore) {
      const hasWritten = recording.trace.slice(0, failure.position).some((site) => site.startsWith("write "));
      return await checkUnfinishedRestore(recordings, setup, disk, hasWritten);
    }
    const workload = new Workload(acknowledged?.progress, recording.progress);
    if (scenario === installing)
      await assertFollowerRecovers(recordings, setup, [disk, await createFailedDisk()], workload);
    else await assertRecovers(startSingle(setup, disk), workload);
    return "recovered";
  } finally {
    await disk.remove();
  }
}

/**
 * Runs a follower alone, because its peers would replace what it has lost. --force-new-cluster compacts the history, so
 * that is checked in a backup of a copy of the disk. The copy is removed afterwards.
 */
async function assertFollowerRecovers(
  recordings: Recordings,
  setup: Setup,
  [disk, copy]: readonly [Disk, Disk],
  workload: Workload,
): Promise<void> {
  const restored = await recordings.fs.createDisk({});
  const members: Member[] = [];
  const start = (...args: Parameters<typeof startSingle>): Promise<Member> => {
    members.push(startSingle(...args));
    return members.at(-1)!.ready();
  };
  try {
    const backup = backupPathOn(copy);
    const directories = storageFlags(setup, copy.path).filter((flag) => /^--(data|wal)-dir=/.test(flag));
    await new Command(["snapshot", "save", backup, ...directories]).succeed();
    await startRestore(setup, restored, backup).succeed();
    await workload.verify((await start(setup, restored)).client);
    const { client } = await start(setup, disk, ["--force-new-cluster"]);
    await workload.verifyRecovered(client);
    await workload.write(client, 1);
  } finally {
    for (const member of members) await member.kill();
    for (const each of [copy, restored]) await each.remove();
  }
}

/** Checks that a member has all of the backup, or fails to start until the restore is repeated. */
async function checkUnfinishedRestore(
  recordings: Recordings,
  setup: Setup,
  disk: Disk,
  hasWritten: boolean,
): Promise<string> {
  const { path, progress } = await recordings.backup(setup);
  // Before its first write, a restore may have left no sign of itself.
  if (hasWritten) {
    const member = startSingle(setup, disk);
    if (await member.hasStarted()) {
      await assertRecovers(member, new Workload(progress));
      return "recovered";
    }
    assert.match(member.output, /a restore into .* did not finish/, member.describe());
  }
  await startRestore(setup, disk, path).succeed();
  await assertRecovers(startSingle(setup, disk), new Workload(progress));
  return "restored again";
}

/** Returns a case that passes only if the check of a power failure reports the writes that a disk without syncs loses. */
export function controlCase(recordings: Recordings, setup: Setup): Case {
  return {
    title: "a disk that ignores syncs loses acknowledged writes",
    async run() {
      const recording = await recordings.recordSingle(restart, setup, {
        keepsHistory: true,
        ignoresSyncs: true,
      });
      const failure = { position: recording.trace.length, survivors: "none" } as const;
      await assert.rejects(checkPowerFailure(recordings, restart, setup, recording, failure), /lost writes/);
      await checkPowerFailure(recordings, restart, setup, recording, { ...failure, survivors: "all" });
      return "detected the loss";
    },
  };
}
