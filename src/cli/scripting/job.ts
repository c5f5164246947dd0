/** Starts the user's command, and finds, signals and terminates the processes that belong to it. */

import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { constants } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { secretBytes } from "../../lib/secure-random.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";
import { isHeeded } from "../framework/signals.ts";
import type { CommandLine } from "./split-command.ts";
import { hasTraceOfNohup, sharesTerminal, withHangupIgnored } from "./terminal-sharing.ts";

/** Maximum time between SIGTERM and SIGKILL, in milliseconds. */
export const graceMsMax = 5_000;
/** Maximum time to wait for processes to exit after SIGKILL, in milliseconds. */
const killWaitMsMax = 5_000;
const pollIntervalMs = 25;
const hasProcessGroups = process.platform !== "win32";

/** The signals that the CLI passes on to the user's command. */
export const forwardedSignals = (
  ["SIGHUP", "SIGINT", "SIGQUIT", "SIGTERM", "SIGUSR1", "SIGUSR2", "SIGWINCH"] as const
).filter(isHeeded);

/**
 * Returns whether a SIGHUP can only be a request, such as that of a service manager to reload. Without a controlling
 * terminal there is no logout.
 */
export function isHangupRequested(): boolean {
  return readProcess("self")?.hasTerminal === false && !hasTraceOfNohup();
}

/** Returns the time of the host's monotonic clock, which all processes share, in milliseconds. */
export const monotonicMs = (): number => Number(process.hrtime.bigint() / 1_000_000n);

/** The data with which any process can find a command that the CLI has started, and its descendants. */
export interface JobAddress {
  /** The name of an environment variable that only the user's command and its descendants have. */
  readonly marker: string;
  /**
   * The id of the CLI's Unix session (see setsid(2)), if the command that the CLI started runs in that
   * session so that it can use the terminal. Undefined if the command has its own session.
   */
  readonly sharedSession: number | undefined;
  /** The pid of the command, once it has started. */
  pid: number | undefined;
}

/** How a command has ended. */
export interface CommandExit {
  /** The exit code, or 128 plus the number of the signal, as in a shell. */
  readonly code: number;
  readonly signal: NodeJS.Signals | undefined;
}

/** Returns a phrase such as "exited with code 3". */
export function describeExit({ code, signal }: CommandExit): string {
  return signal === undefined ? `exited with code ${code}` : `was terminated by ${signal}`;
}

/**
 * A command that the CLI runs for the user, such as COMMAND in `lock NAME -- COMMAND`, together with its
 * descendant processes.
 *
 * Normally the command gets its own process group, so that all its processes can be signalled together. In
 * Node, that also detaches it from the terminal. On Linux, the command of a CLI with a terminal therefore
 * stays in the CLI's group, and its processes are found through /proc instead.
 */
export class Job {
  readonly address: JobAddress;
  /**
   * The pid and start time of each process of the user's command, as last read from /proc. They identify a
   * descendant even after its parent has exited.
   */
  #known = new Set<string>();

  #wasRunning = false;

  constructor(address: JobAddress = newAddress()) {
    this.address = address;
  }

  /** True if `terminate` has found a process that was still running. */
  get wasRunning(): boolean {
    return this.#wasRunning;
  }

  /**
   * Starts the command synchronously, and resolves when that process exits. Its descendants may still run.
   * @param input - The command's stdin. By default, it inherits the CLI's stdin.
   * @throws CommandError if the command cannot be started.
   */
  async run(command: CommandLine, env: NodeJS.ProcessEnv, input?: Buffer): Promise<CommandExit> {
    const isShared = this.address.sharedSession !== undefined;
    const [program, ...args] = isShared ? withHangupIgnored(command, env["PATH"]) : command;
    let child: ChildProcess | undefined;
    try {
      child = spawn(program, args, {
        env: { ...env, [this.address.marker]: "1" },
        stdio: [input === undefined ? "inherit" : "pipe", "inherit", "inherit"],
        detached: hasProcessGroups && !isShared,
      });
      this.address.pid = child.pid;
      // The write fails if the command exits without reading its input, which it is free to do.
      child.stdin?.on("error", () => undefined).end(input);
      const [code, signal] = (await once(child, "exit")) as [number, null] | [null, NodeJS.Signals];
      return signal === null
        ? { code, signal: undefined }
        : { code: 128 + constants.signals[signal], signal };
    } catch (error) {
      throw startError(command[0], error as NodeJS.ErrnoException);
    } finally {
      child?.stdin?.destroy();
    }
  }

  /**
   * Passes a signal that the CLI has received on to the user's command, unless the terminal also sends that
   * signal to the command.
   */
  forward(signal: NodeJS.Signals): void {
    // On Windows, every signal comes from the console, and sending one would kill the command without cleanup.
    if (!hasProcessGroups) return;
    const { pid, sharedSession } = this.address;
    const hasTerminal = sharedSession !== undefined && readProcess("self")?.isForeground === true;
    if (pid === undefined || (hasTerminal && ["SIGINT", "SIGQUIT", "SIGWINCH"].includes(signal))) return;
    // The command defines the meaning of these signals. They would terminate the job's other processes.
    const isReload = signal === "SIGHUP" && !isHeeded(signal);
    if (signal === "SIGUSR1" || signal === "SIGUSR2" || isReload) send(pid, signal);
    else this.#signal(signal);
  }

  /**
   * Sends SIGTERM to the user's command and its descendants, and SIGKILL to those that have not exited by the
   * deadline or after five seconds. Returns false if a process is still running five seconds after SIGKILL.
   * @param deadlineMs - Returns the latest `monotonicMs()` time for SIGKILL, which may change during the
   *   wait.
   * @param sendsSigterm - False if another process sends the SIGTERM.
   */
  async terminate(
    deadlineMs: () => number = () => Number.POSITIVE_INFINITY,
    sendsSigterm = true,
  ): Promise<boolean> {
    const graceEndMs = monotonicMs() + graceMsMax;
    const leftMs = (): number => Math.min(graceEndMs, deadlineMs()) - monotonicMs();
    if (sendsSigterm) this.#wasRunning = this.#signal("SIGTERM");
    // Usually nothing is left, and each signal reads the whole process table.
    if (!sendsSigterm || this.#wasRunning) {
      // A stopped process handles SIGTERM only after it has been continued.
      if (hasProcessGroups) this.#signal("SIGCONT");
      while (leftMs() > 0 && this.#signal(0)) await sleep(Math.max(Math.min(pollIntervalMs, leftMs()), 0));
    }
    const giveUpMs = monotonicMs() + killWaitMsMax;
    while (this.#signal("SIGKILL")) {
      if (monotonicMs() > giveUpMs) return false;
      await sleep(pollIntervalMs);
    }
    return true;
  }

  /**
   * Sends a signal once to each process of the user's command, and returns true if any of them is running.
   */
  #signal(signal: NodeJS.Signals | 0): boolean {
    const { pid, sharedSession } = this.address;
    const group = sharedSession === undefined ? pid : undefined;
    // The table is read first, because the signal may end the parents through which descendants are found.
    const members = this.#members();
    const wasSent = group !== undefined && send(hasProcessGroups ? -group : group, signal);
    for (const member of members ?? []) if (member.group !== group) send(member.pid, signal);
    // kill(2) also succeeds for zombies, which remain for ever in a container without an init process.
    return members === undefined ? wasSent : members.length > 0;
  }

  /**
   * Returns the running processes of the user's command, including its descendants, or undefined if the
   * processes cannot be listed from /proc.
   */
  #members(): ProcessInfo[] | undefined {
    const all = listProcesses();
    if (all === undefined) return undefined;
    const members = new Set(all.filter((each) => this.#known.has(each.identity) || this.#includes(each)));
    for (const { pid } of members) for (const each of all) if (each.parent === pid) members.add(each);
    this.#known = new Set([...members].map(({ identity }) => identity));
    return [...members];
  }

  #includes(candidate: ProcessInfo): boolean {
    const { marker, pid, sharedSession } = this.address;
    // The watchdog does not know the pid if the CLI was killed while it started the command.
    if (pid === undefined) return hasVariable(candidate.pid, marker);
    if (sharedSession === undefined) return candidate.session === pid;
    return (
      candidate.pid === pid || (candidate.session === sharedSession && hasVariable(candidate.pid, marker))
    );
  }
}

function newAddress(): JobAddress {
  const self = readProcess("self");
  const hasTerminal = self?.pid === process.pid && self.hasTerminal && sharesTerminal(self.isForeground);
  return {
    marker: `METASTORE_JOB_${secretBytes(8).toString("hex")}`,
    sharedSession: hasTerminal ? self.session : undefined,
    pid: undefined,
  };
}

/** Sends a signal, and returns false if the process does not exist or may not be signalled. */
function send(pid: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(pid, signal);
  } catch {
    return false;
  }
}

/**
 * Checks the size of a command's arguments and environment, whose limit depends on the system, without running it.
 * @throws CommandError if they are too large.
 */
export function assertStartable(command: CommandLine, env: NodeJS.ProcessEnv): void {
  const marked = { ...env, [newAddress().marker]: "1" };
  const { error } = spawnSync(process.execPath, ["--version", "--", ...command], {
    env: marked,
    stdio: "ignore",
  });
  if ((error as NodeJS.ErrnoException | undefined)?.code === "E2BIG") throw startError(command[0], error!);
}

/** Returns the error for a job that `terminate` could not end. */
export function stillRunningError(consequence: string): CommandError {
  return new CommandError(
    "STILL_RUNNING",
    exitCode.runtime,
    `a process of the command is still running after SIGKILL; ${consequence}`,
    "find the process with ps and stop it; it may belong to another user or be blocked in the kernel",
  );
}

function startError(program: string, { code, message }: NodeJS.ErrnoException): CommandError {
  const start = `cannot run ${JSON.stringify(program)}`;
  if (code === "ENOENT") {
    const hint = "check the name and the PATH; to use shell syntax, write -- sh -c 'COMMAND'";
    return new CommandError("COMMAND_NOT_FOUND", exitCode.commandNotFound, `${start}: not found`, hint);
  }
  const [reason, hint] =
    code === "E2BIG"
      ? [
          "the command's arguments and environment variables exceed the operating system's size limit",
          "shorten the arguments or the environment variables, or raise the limit with ulimit -s",
        ]
      : [code === "EACCES" ? "permission denied" : message, "check that the file is an executable program"];
  const reportCode = code === "E2BIG" ? "COMMAND_TOO_LARGE" : "COMMAND_NOT_STARTED";
  return new CommandError(reportCode, exitCode.commandNotStarted, `${start}: ${reason}`, hint);
}

/** The fields of /proc/PID/stat that job control needs. On systems other than Linux, no process is found. */
interface ProcessInfo {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  readonly session: number;
  /** True if the process has a controlling terminal. */
  readonly hasTerminal: boolean;
  /** True if the process is in the foreground process group of its controlling terminal. */
  readonly isForeground: boolean;
  /** The pid and the start time, which identify the process even if its pid is reused. */
  readonly identity: string;
}

/** Returns a running process, or undefined if it has exited, is a zombie or is not visible. */
function readProcess(pid: number | "self"): ProcessInfo | undefined {
  const stat = readProcFile(pid, "stat");
  if (stat === "") return undefined;
  // The second field is the program's name in parentheses, which may itself contain spaces and parentheses.
  const rest = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  // The numbers of the fields are those in proc_pid_stat(5).
  const field = (number: number): number => Number(rest[number - 3]);
  // A process whose main thread has exited is shown as a zombie while its other threads run.
  if (rest[0] === "Z" && field(20) <= 1) return undefined;
  const id = Number.parseInt(stat, 10);
  return {
    pid: id,
    parent: field(4),
    group: field(5),
    session: field(6),
    hasTerminal: field(7) !== 0,
    isForeground: field(5) === field(8),
    identity: `${id}@${field(22)}`,
  };
}

/** Returns all running processes, or undefined if /proc does not describe this process's PID namespace. */
function listProcesses(): ProcessInfo[] | undefined {
  if (readProcess("self")?.pid !== process.pid) return undefined;
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .flatMap((name) => readProcess(Number(name)) ?? []);
}

/** Returns true if the process was started with an environment variable of this name. */
function hasVariable(pid: number, name: string): boolean {
  return `\0${readProcFile(pid, "environ")}`.includes(`\0${name}=`);
}

function readProcFile(pid: number | "self", name: string): string {
  if (process.platform !== "linux") return "";
  try {
    return readFileSync(`/proc/${pid}/${name}`, "latin1");
  } catch {
    return "";
  }
}
