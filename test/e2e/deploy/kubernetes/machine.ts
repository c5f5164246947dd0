/**
 * A stand-in for a host: a set of Linux namespaces and cgroups, with a /var/lib and a /var/log of its own. The programs
 * that run in it cannot change the real host's network, mounts or kernel settings.
 */
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  rmdirSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import { until, untilSucceeds } from "../../../support/harness/polling.ts";
import { run } from "../tools.ts";
import { stateFolder } from "./cluster.ts";

const NAMESPACES = ["--net", "--mount", "--pid", "--uts", "--ipc", "--cgroup"];
/** Process 1 inherits every orphan. The kernel reaps the children of a process that ignores SIGCHLD. */
const INIT = "env --ignore-signal=CHLD sleep infinity";
/** The weight of eight processes. By default, all daemons of a machine together get the CPU time of one on a busy host. */
const CPU_SHARES = 8 * 1_024;
/** The kernel settings that a kubelet must be able to write. A machine has ordinary files in their place. */
const KUBELET_SETTINGS = [
  ...["kernel/panic", "kernel/panic_on_oops", "kernel/keys/root_maxkeys", "kernel/keys/root_maxbytes"],
  ...["vm/overcommit_memory", "vm/panic_on_oom"],
].filter((name) => existsSync(`/proc/sys/${name}`));

/** A hierarchy of cgroup v1, and a cgroup's folder in it. */
interface Cgroup {
  readonly controllers: string;
  readonly folder: string;
}

const mountPoint = (controllers: string): string => `/sys/fs/cgroup/${controllers.replace("name=", "")}`;

/** Returns the cgroups of this process. The list is empty on a host that has only cgroup v2. */
export function ownCgroups(): Cgroup[] {
  const lines = readFileSync("/proc/self/cgroup", "utf8").matchAll(/^\d+:([^:]+):(.*)$/gm);
  return [...lines].map(([, controllers, path]) => ({
    controllers: controllers!,
    folder: join(mountPoint(controllers!), path!),
  }));
}

function removeCgroup(folder: string): void {
  if (!existsSync(folder)) return;
  for (const entry of readdirSync(folder, { withFileTypes: true }))
    if (entry.isDirectory()) removeCgroup(join(folder, entry.name));
  rmdirSync(folder);
}

export class Machine {
  readonly name: string;
  /** Holds the machine's disk and the logs of its daemons. */
  readonly folder: string;
  readonly #recordPath: string;

  constructor(name: string) {
    this.name = name;
    this.folder = join(stateFolder, name);
    this.#recordPath = join(this.folder, "cgroups.json");
  }

  /** The id of the machine's process 1 on the host, or undefined while the machine is off. */
  get pid(): number | undefined {
    const [cgroup] = this.#cgroups();
    if (cgroup === undefined || !existsSync(cgroup.folder)) return undefined;
    const pids = readFileSync(join(cgroup.folder, "cgroup.procs"), "utf8").split("\n").filter(Boolean);
    return pids.map(Number).find((pid) => {
      try {
        return /^Name:\tsleep$.*^NSpid:[\t\d]*\t1$/ms.test(readFileSync(`/proc/${pid}/status`, "utf8"));
      } catch {
        // The process has exited since the list was read.
        return false;
      }
    });
  }

  /** Starts the machine with no network link and no daemon. It outlives this process. */
  async powerOn(): Promise<void> {
    for (const name of ["lib", "log"]) mkdirSync(join(this.folder, name), { recursive: true });
    const cgroupName = `metastore-${this.name}-${randomUUID().slice(0, 8)}`;
    // Cgroups below this process's own keep the machine within the limits that apply to the tests.
    const cgroups = ownCgroups().map((own) => ({
      ...own,
      folder: join(own.folder, cgroupName),
    }));
    writeFileSync(this.#recordPath, JSON.stringify(cgroups));
    for (const { controllers, folder } of cgroups) {
      mkdirSync(folder, { recursive: true });
      // A new cpuset accepts no process until it has CPUs and memory.
      for (const file of controllers === "cpuset" ? ["cpuset.cpus", "cpuset.mems"] : [])
        writeFileSync(join(folder, file), readFileSync(join(dirname(folder), file)));
      if (controllers.split(",").includes("cpu")) writeFileSync(join(folder, "cpu.shares"), `${CPU_SHARES}`);
    }
    const script = [
      `hostname ${this.name}`,
      "ip link set lo up",
      "echo 1 > /proc/sys/net/ipv4/ip_forward",
      "umount --recursive /sys",
      "mount -t sysfs none /sys",
      ...["/sys/fs/cgroup", "/run"].map((path) => `mount -t tmpfs none ${path}`),
      ...cgroups.map(({ controllers }) => {
        const options = `${controllers.startsWith("name=") ? "none," : ""}${controllers},X-mount.mkdir`;
        return `mount -t cgroup -o ${options} none ${mountPoint(controllers)}`;
      }),
      ...["lib", "log"].map((name) => `mount --bind '${join(this.folder, name)}' /var/${name}`),
      // No namespace covers these settings.
      ...["kernel", "vm"].map((name) => `mount --bind -o ro /proc/sys/${name} /proc/sys/${name}`),
      ...KUBELET_SETTINGS.map(
        (name, i) => `echo 0 > /run/setting${i}; mount --bind /run/setting${i} /proc/sys/${name}`,
      ),
      "mount --make-rshared /",
      `exec ${INIT}`,
    ];
    const unshare = ["unshare", ...NAMESPACES, "--fork", "--mount-proc", "sh", "-ec", script.join("\n")];
    const logPath = this.#detach("boot", this.#inCgroups(unshare));
    await until(
      () => this.pid,
      () => `${this.name} has started: ${readFileSync(logPath, "utf8")}`,
    );
  }

  /** Kills every process of the machine. The kernel then removes its mounts and network links. */
  async powerOff(): Promise<void> {
    const { pid } = this;
    if (pid !== undefined) process.kill(pid, "SIGKILL");
    // A cgroup cannot be removed until its last process has exited.
    for (const { folder } of this.#cgroups()) await untilSucceeds(() => removeCgroup(folder));
  }

  /** Runs a command in the machine, and returns its stdout. */
  run(...command: string[]): Promise<string> {
    const [program, ...args] = this.#inside(command);
    return run(program!, ...args);
  }

  /** Runs commands of `ip` in the machine. */
  async configureNetwork(...commands: string[]): Promise<void> {
    await this.run("sh", "-ec", commands.map((command) => `ip ${command}`).join("\n"));
  }

  /** Starts a program that runs until the machine is powered off. */
  startDaemon(program: string, ...args: string[]): void {
    this.#detach(basename(program), this.#inside([program, ...args]));
  }

  /** Starts a program, and starts it again whenever it exits. */
  keepRunning(logName: string, command: readonly string[]): void {
    this.#detach(logName, this.#inside(["sh", "-c", 'while :; do "$@"; sleep 1; done', "sh", ...command]));
  }

  /** Writes a configuration file, as JSON unless it is text, and returns its path. */
  writeFile(name: string, content: string | object): string {
    const path = join(this.folder, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, typeof content === "string" ? content : JSON.stringify(content));
    return path;
  }

  #cgroups(): Cgroup[] {
    return existsSync(this.#recordPath) ? JSON.parse(readFileSync(this.#recordPath, "utf8")) : [];
  }

  #inCgroups(command: readonly string[]): string[] {
    const moves = this.#cgroups().map(({ folder }) => `echo $$ > '${folder}/cgroup.procs'`);
    return ["sh", "-ec", [...moves, 'exec "$@"'].join("\n"), "sh", ...command];
  }

  #inside(command: readonly string[]): string[] {
    const { pid } = this;
    if (pid === undefined) throw new Error(`cannot run ${command[0]}: the machine ${this.name} is off`);
    return this.#inCgroups(["nsenter", `--target=${pid}`, ...NAMESPACES, ...command]);
  }

  /** Starts a command in a session of its own, and returns the path of its log. */
  #detach(logName: string, [program, ...args]: readonly string[]): string {
    const logPath = join(this.folder, "log", `${logName}.log`);
    const log = openSync(logPath, "a");
    spawn(program!, args, { cwd: "/", detached: true, stdio: ["ignore", log, log] }).unref();
    closeSync(log);
    return logPath;
  }
}
