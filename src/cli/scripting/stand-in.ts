/** Lets `lock`, `elect` and `run` stand in for their command, which has their stdin and decides their exit. */

import { isatty } from "node:tty";
import { ExitWith } from "../framework/errors/exit-codes.ts";
import { openedStdin } from "../framework/input/stdin.ts";
import { exitWithSignal } from "../framework/main.ts";
import type { CommandExit } from "./job.ts";

/**
 * Returns the `input` of `Job.run`. If the CLI itself reads a pipe or a file on stdin, as in a batch, the command must
 * not consume that input.
 */
export function inputOfCommand(): Buffer | undefined {
  return openedStdin() === undefined || isatty(0) ? undefined : Buffer.alloc(0);
}

/** @throws ExitWith unless the command has succeeded. */
export function exitLike({ code, signal }: CommandExit): void {
  // A shell stops a script or a loop on Ctrl-C only if the running program dies of SIGINT.
  if (signal === "SIGINT") process.once("exit", () => exitWithSignal("SIGINT"));
  if (code !== 0) throw new ExitWith(code);
}
