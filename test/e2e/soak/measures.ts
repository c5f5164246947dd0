/** What the soak test measures, and how it reads those values from a process and a folder. */

import assert from "node:assert/strict";
import { readdirSync, statSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { descriptorsOf, unlessGone } from "../../support/harness/descriptors.ts";
import { usageOf } from "../../support/harness/server-process.ts";
import type { Allowance } from "./growth.ts";

const MIB = 1_048_576;
const PROBE_TIMEOUT_MS = 60_000;

export interface Measure extends Allowance {
  readonly title: string;
  readonly unit: string;
}

export const measures = {
  heap: { title: "Data in the heap after garbage collection", unit: "MiB", share: 0, amount: 1 },
  // V8 compiles a function once it has run often enough, which takes more than an hour for the handling of faults.
  code: { title: "Compiled code in the heap", unit: "MiB", share: 0.1, amount: 0 },
  // Buffers are about 10 MiB higher for up to half of the time, so their median jumps. A leak also raises the lower level.
  buffers: { title: "Buffers after garbage collection", unit: "MiB", share: 0, amount: 2, fraction: 0.25 },
  resident: { title: "Resident memory", unit: "MiB", share: 0.1, amount: 0 },
  descriptors: { title: "File descriptors", unit: "count", share: 0, amount: 5 },
  disk: { title: "Disk use", unit: "MiB", share: 0.2, amount: 0 },
  read: { title: "Median latency of reads", unit: "ms", share: 0.5, amount: 1 },
  write: { title: "Median latency of writes", unit: "ms", share: 0.5, amount: 1 },
  tail: { title: "99th percentile of the latency of both", unit: "ms", share: 1, amount: 10 },
} satisfies Record<string, Measure>;

export type Readings = Partial<Record<keyof typeof measures, number>>;

/** The readings of one member or of the archiver at one time. */
export interface Sample extends Readings {
  readonly minute: number;
  readonly subject: string;
}

/** The flags of Node that `readProcess` needs in the measured process. */
export const probeFlags = ["--require", fileURLToPath(new URL("heap-probe.cjs", import.meta.url))];

/** Reads the memory and the descriptors of a process whose working directory is `folder`. */
export async function readProcess(pid: number, folder: string): Promise<Readings> {
  // A forced collection shrinks the process, so this reading comes first.
  const resident = usageOf(pid).residentBytes / MIB;
  const descriptors = descriptorsOf(pid).length;
  const sockets = readdirSync(folder).filter((name) => name.startsWith(`heap-${pid}-`));
  assert.ok(sockets.length > 0, `process ${pid} has no heap probe in ${folder}`);
  let [heap, code, buffers] = [0, 0, 0];
  for (const name of sockets) {
    const socket = connect({ path: join(folder, name), signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) });
    const usage = (await json(socket)) as Record<"dataBytes" | "codeBytes" | "bufferBytes", number>;
    heap += usage.dataBytes / MIB;
    code += usage.codeBytes / MIB;
    buffers += usage.bufferBytes / MIB;
  }
  return { heap, code, buffers, resident, descriptors };
}

/** Reads the space that the files in `folder` take. */
export function readDisk(folder: string): Readings {
  const bytesOf = (path: string): number[] =>
    unlessGone(() => {
      const stats = statSync(path);
      const inside = stats.isDirectory() ? readdirSync(path) : [];
      return [stats.blocks * 512, ...inside.flatMap((name) => bytesOf(join(path, name)))];
    });
  const sizes = bytesOf(folder);
  assert.ok(sizes.length > 0, `${folder} does not exist`);
  return { disk: sizes.reduce((sum, bytes) => sum + bytes) / MIB };
}
