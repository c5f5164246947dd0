/** Reads the process table from /proc. On systems other than Linux, the functions find no process. */

import { readdirSync, readFileSync } from "node:fs";

/** The fields of /proc/PID/stat that job control needs. */
export interface ProcessInfo {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  readonly session: number;
  /** True if the process is in the foreground process group of its controlling terminal. */
  readonly isForeground: boolean;
  /** The pid and the start time, which identify the process even if its pid is reused. */
  readonly identity: string;
}

/** Returns a running process, or undefined if it has exited, is a zombie or is not visible. */
export function readProcess(pid: number | "self"): ProcessInfo | undefined {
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
    isForeground: field(5) === field(8),
    identity: `${id}@${field(22)}`,
  };
}

/** Returns all running processes, or undefined if /proc does not describe this process's PID namespace. */
export function listProcesses(): ProcessInfo[] | undefined {
  if (readProcess("self")?.pid !== process.pid) return undefined;
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .flatMap((name) => readProcess(Number(name)) ?? []);
}

/** Returns true if the process was started with an environment variable of this name. */
export function hasVariable(pid: number, name: string): boolean {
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
