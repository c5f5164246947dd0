/**
 * Reads the memory limits of Linux's control groups (cgroups(7)). Node reports only the limit of the process's own group,
 * but the limit of a systemd slice or of an ECS task is set on a parent.
 */

import { posix } from "node:path";
import { readKernelFile } from "../../lib/fs/fs.ts";

/** Returns the lowest memory limit of this process's cgroup and its visible ancestors, in bytes, or infinity. */
export function cgroupLimitBytes(read: (path: string) => string = readKernelFile): number {
  const groups = read("/proc/self/cgroup");
  const v1 = /^\d+:(?:[^:]*,)?memory(?:,[^:]*)?:(.*)$/m.exec(groups)?.[1];
  const v2 = /^0::(.*)$/m.exec(groups)?.[1];
  const texts = [
    ...directoriesOf("/sys/fs/cgroup/memory", v1).flatMap((directory) => [
      read(`${directory}/memory.limit_in_bytes`),
      // This value also covers the ancestors that a container cannot see.
      /^hierarchical_memory_limit (\d+)$/m.exec(read(`${directory}/memory.stat`))?.[1],
    ]),
    ...directoriesOf("/sys/fs/cgroup", v2).flatMap((directory) => [
      read(`${directory}/memory.max`),
      read(`${directory}/memory.high`),
    ]),
  ];
  // A missing file and the value "max" set no limit.
  return Math.min(...texts.map(Number).filter((bytes) => bytes > 0));
}

/** Returns the directories from the root of a hierarchy down to `group`. */
function directoriesOf(root: string, group: string | undefined): string[] {
  const names = group?.split("/") ?? [];
  return names.map((_, i) => posix.join(root, ...names.slice(0, i + 1)));
}
