import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const ROOT = "/sys/fs/cgroup";
let created = 0;

/** A Linux control group that enforces a memory limit without swap, as a container runtime does. */
export class MemoryCgroup {
  readonly #path: string;

  /** Creates the cgroup as a child of this process's cgroup. Throws if the system does not allow that. */
  constructor(limitBytes: number) {
    const own = readFileSync("/proc/self/cgroup", "utf8");
    const v1Path = /^\d+:memory:(.*)$/m.exec(own)?.[1];
    const parent =
      v1Path === undefined ? join(ROOT, /^0::(.*)$/m.exec(own)?.[1] ?? "") : join(ROOT, "memory", v1Path);
    this.#path = join(parent, `metastore-test-${process.pid}-${created++}`);
    const [limitFile, swapFile, swapBytes] =
      v1Path === undefined
        ? ["memory.max", "memory.swap.max", 0]
        : ["memory.limit_in_bytes", "memory.memsw.limit_in_bytes", limitBytes];
    mkdirSync(this.#path);
    try {
      if (!existsSync(join(this.#path, limitFile))) {
        throw new Error(`the memory controller is not enabled for groups below ${parent}`);
      }
      writeFileSync(join(this.#path, limitFile), String(limitBytes));
      if (existsSync(join(this.#path, swapFile)))
        writeFileSync(join(this.#path, swapFile), String(swapBytes));
    } catch (error) {
      this.remove();
      throw error;
    }
  }

  /** Command prefix that runs a command in this cgroup from the start. */
  get wrapper(): readonly string[] {
    return ["sh", "-c", 'echo $$ > "$0" && exec "$@"', join(this.#path, "cgroup.procs")];
  }

  /** Removes the group. Its processes must have exited. */
  remove(): void {
    rmdirSync(this.#path);
  }
}

/** Returns the reason to skip a suite that needs a `MemoryCgroup`, or undefined if this process can create one. */
export function missingCgroupSupport(): string | undefined {
  try {
    new MemoryCgroup(256 * 1_048_576).remove();
    return undefined;
  } catch (error) {
    return `cannot enforce a memory limit with a cgroup: ${(error as Error).message}`;
  }
}
