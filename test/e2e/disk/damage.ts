/** Damages one file of a stopped member or a backup. The data must then be right or be rejected. */

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readdir, readFile, rm, truncate, writeFile } from "node:fs/promises";
import { join, relative } from "node:path";
import type { Prng } from "../../../src/lib/prng.ts";
import { until } from "../../support/harness/polling.ts";
import { type Case, pick, randomFor } from "./case.ts";
import type { Disk } from "./fault-fs.ts";
import { assertRecovers } from "./power-failures.ts";
import { type Command, STORAGE_FAILURE_EXIT_CODE, WAIT_LIMIT_MS } from "./program.ts";
import type { Recordings } from "./recordings.ts";
import { serving } from "./scenarios.ts";
import { type Setup, startRestore, startSingle } from "./setup.ts";
import { type Progress, Workload } from "./workload.ts";

type Damage = (path: string, random: Prng) => Promise<void>;

const USAGE_EXIT_CODE = 2;
/** Size of the regions at both ends of a file, which hold most of its structure. */
const EDGE_BYTES = 1_024;

/** Flips a bit in the used part of a file. The zeros at the end of a log segment are unused. */
const flipBit: Damage = async (path, random) => {
  const data = await readFile(path);
  const usedBytes = data.findLastIndex((byte) => byte !== 0) + 1;
  const nearEdge = random.below(Math.min(usedBytes, EDGE_BYTES));
  const offset = pick(random, [nearEdge, usedBytes - 1 - nearEdge, random.below(usedBytes)]);
  data[offset]! ^= 1 << random.below(8);
  await writeFile(path, data);
};

const cutShort: Damage = async (path, random) => truncate(path, random.below((await readFile(path)).length));

export async function damageCases(
  recordings: Recordings,
  setup: Setup,
  { seed, flipCount }: { readonly seed: number; readonly flipCount: number },
): Promise<Case[]> {
  const { disk: source, trace, progress } = await recordings.of(serving, setup);
  const kinds = new Map<string, string[]>();
  for (const [file, { sizeBytes }] of await describeFiles(source)) {
    const kind = file.replace(/[0-9a-f]*\d[0-9a-f]*/g, "N");
    if (sizeBytes > 0) kinds.set(kind, [...(kinds.get(kind) ?? []), file]);
  }
  const flips = Array.from({ length: flipCount }, (_, i) => [`bit flip #${i} in`, flipBit] as const);
  const damages = [
    ...flips,
    ["truncation of", cutShort],
    ["removal of", (path) => rm(path)],
  ] satisfies (readonly [string, Damage])[];
  const caseOf = (title: string, check: (random: Prng) => Promise<string>): Case => ({
    title,
    run: () => check(randomFor(seed, `${setup.name} ${title}`)),
  });
  const ofMember = [...kinds].flatMap(([kind, files]) =>
    damages.map(([name, damage]) =>
      caseOf(`${name} ${kind}`, async (random) => {
        const disk = await recordings.fs.createDisk({}, source, { position: trace.length, survivors: "all" });
        await damage(join(disk.path, pick(random, files)), random);
        return await checkMember(setup, disk, progress).finally(() => disk.remove());
      }),
    ),
  );
  const ofBackup = flips.map(([name]) =>
    caseOf(`${name} a backup`, (random) => checkBackup(recordings, setup, random)),
  );
  return [...ofMember, ...ofBackup];
}

async function checkMember(setup: Setup, disk: Disk, progress: Progress): Promise<string> {
  const before = await describeFiles(disk);
  const member = startSingle(setup, disk);
  try {
    if (!(await member.hasStarted())) {
      assertRejected(member);
      const after = await describeFiles(disk);
      const changed = [...new Set([...before.keys(), ...after.keys()])].filter(
        (file) => before.get(file)?.digest !== after.get(file)?.digest,
      );
      assert.ok(changed.length === 0, `a failed start changed ${changed.join(", ")}; ${member.describe()}`);
      return "failed to start and changed nothing";
    }
    await assertRecovers(member, new Workload(progress));
    return "served the right data";
  } catch (error) {
    // RocksDB finds a damaged block only when it reads that block.
    const isDetected = /corrupt/i.test(`${error} ${member.output}`);
    if (error instanceof assert.AssertionError || !isDetected) throw error;
    return "reported the corruption while serving";
  } finally {
    await member.kill();
  }
}

async function checkBackup(recordings: Recordings, setup: Setup, random: Prng): Promise<string> {
  const disk = await recordings.fs.createDisk({});
  try {
    const path = join(disk.path, "backup");
    await writeFile(path, await readFile((await recordings.backup(setup)).path));
    await flipBit(path, random);
    const program = startRestore(setup, disk, path);
    await until(() => !program.isRunning, "the restore exits", WAIT_LIMIT_MS);
    assertRejected(program);
    assert.deepEqual(await readdir(disk.path), ["backup"], "a rejected restore has left files");
    return "rejected the backup";
  } finally {
    await disk.remove();
  }
}

function assertRejected(program: Command): void {
  const isRejected = program.status === STORAGE_FAILURE_EXIT_CODE || program.status === USAGE_EXIT_CODE;
  assert.ok(isRejected, `wrong exit code: ${program.describe()}`);
}

/** Returns the size and the digest of every file and directory on a disk. */
async function describeFiles(disk: Disk): Promise<Map<string, { sizeBytes: number; digest: string }>> {
  const files = new Map<string, { sizeBytes: number; digest: string }>();
  for (const entry of await readdir(disk.path, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    const data = entry.isFile() ? await readFile(path) : Buffer.alloc(0);
    files.set(relative(disk.path, path), {
      sizeBytes: data.length,
      digest: createHash("sha1").update(data).digest("hex"),
    });
  }
  return files;
}
