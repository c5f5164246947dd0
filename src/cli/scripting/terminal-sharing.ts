/**
 * Decides whether the user's command shares the CLI's terminal. A logout sends SIGHUP to the processes that do, and Node
 * has reset the signal if `nohup` had made it ignored.
 */

import { accessSync, constants, readFileSync, statSync } from "node:fs";
import { basename, delimiter, resolve } from "node:path";
import { isatty } from "node:tty";
import { isHeeded } from "../framework/signals.ts";
import type { CommandLine } from "./split-command.ts";

const NOHUP = "/usr/bin/nohup";

/** On Linux, `nohup` leaves none of the standard streams on a terminal. */
const mayBeUnderNohup = (): boolean => !isHeeded("SIGHUP") && !isatty(0);

/**
 * Returns whether the command of a CLI that has a controlling terminal stays in its session. Under `nohup` it does not,
 * which also protects the programs that reset SIGHUP themselves.
 */
export function sharesTerminal(isForeground: boolean): boolean {
  if (!mayBeUnderNohup()) return true;
  return isForeground && !hasTraceOfNohup() && isExecutable(NOHUP);
}

/** Returns the command line that shares the terminal. It ignores SIGHUP if `nohup` cannot be ruled out. */
export function withHangupIgnored(command: CommandLine, path = ""): CommandLine {
  if (!mayBeUnderNohup()) return command;
  const [program] = command;
  const folders = program.includes("/") ? [""] : path.split(delimiter);
  // A program that cannot start is run directly, so that the CLI reports the reason.
  const canStart = folders.some((folder) => isExecutable(resolve(folder, program)));
  return canStart ? [NOHUP, ...command] : command;
}

/** bash and zsh name the program that they have started in `_`. GNU's `nohup` opens stdin for writing only. */
export function hasTraceOfNohup(): boolean {
  if (basename(process.env["_"] ?? "") === "nohup") return true;
  return /^flags:\s*[0-7]*1$/m.test(readFileSync("/proc/self/fdinfo/0", "latin1"));
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}
