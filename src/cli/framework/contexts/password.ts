/** Obtains a password from the password command of a context, or from the user at a terminal. */

import { spawn } from "node:child_process";
import { commandText } from "../../../lib/text/command-text.ts";
import { decodeText, withoutLastLineEnding } from "../../../lib/text/decode-text.ts";
import { CommandError, ExitWith, exitCode } from "../errors/exit-codes.ts";
import { openedStdin } from "../input/stdin.ts";
import { withClusterName } from "../terminal/cluster-label.ts";
import { canPrompt } from "../terminal/confirm.ts";

const OUTPUT_BYTES_MAX = 64 * 1024;

/**
 * Caches the password that each password command has printed, so that `metastore batch` does not run the same
 * command again for every line.
 */
const passwords = new Map<string, string>();

/**
 * Asks for a user's password without showing it. Returns undefined if there is no terminal, or if the command
 * reads its input from stdin.
 * @throws ExitWith (exit code 130) on Ctrl-C or Escape.
 */
export async function promptForPassword(user: string, label = "Password"): Promise<string | undefined> {
  if (!canPrompt() || openedStdin() !== undefined) return undefined;
  const prompts = await import("@clack/prompts");
  const message = withClusterName(`${label} for ${user}`);
  const password = await prompts.password({ message, output: process.stderr, withGuide: false });
  if (prompts.isCancel(password)) throw new ExitWith(exitCode.interrupted);
  return password ?? "";
}

/**
 * Runs a shell command and returns the first line of its output. The command does not get this process's
 * stdin, which may hold data, but it can ask for a passphrase on the terminal.
 *
 * @param unattended - If given, the command gets no terminal or display, and is killed when the signal aborts.
 * @throws CommandError if the command fails or prints no password. The error never includes the output.
 */
export async function runPasswordCommand(command: string, unattended?: AbortSignal): Promise<string> {
  const password = passwords.get(command) ?? firstLineOf(await outputOf(command, unattended));
  if (password === "") throw failure("printed no password");
  passwords.set(command, password);
  return password;
}

/** Password managers such as `pass` print their notes after the password. */
function firstLineOf(output: Buffer): string {
  const text = decodeText(output, "the output of the context's password command", "make it print UTF-8");
  return withoutLastLineEnding(text).split("\n")[0]!;
}

function outputOf(command: string, unattended: AbortSignal | undefined): Promise<Buffer> {
  const { GPG_TTY, DISPLAY, WAYLAND_DISPLAY, ...headless } = process.env;
  const child = spawn(command, {
    shell: true,
    stdio: ["ignore", "pipe", unattended ? "ignore" : "inherit"],
    ...(unattended && { detached: true, windowsHide: true, env: headless }),
  });
  const kill = (): void => {
    try {
      // A detached command has its own process group, which includes the programs that it started.
      process.kill(unattended && process.platform !== "win32" ? -child.pid! : child.pid!, "SIGKILL");
    } catch {
      // The command has already exited.
    }
  };
  process.once("exit", kill);
  unattended?.addEventListener("abort", kill);
  return new Promise<Buffer>((resolve, reject) => {
    let output = Buffer.alloc(0);
    child.stdout.on("data", (chunk: Buffer) => {
      output = Buffer.concat([output, chunk]);
      if (output.length <= OUTPUT_BYTES_MAX) return;
      child.stdout.destroy();
      kill();
      reject(failure(`printed more than ${OUTPUT_BYTES_MAX} bytes`));
    });
    child.once("error", (error) => reject(failure(`could not be started: ${error.message}`)));
    child.once("close", (code, signal) => {
      if (code === 0) resolve(output);
      else reject(failure(signal === null ? `exited with code ${code}` : `was terminated by ${signal}`));
    });
  }).finally(() => {
    process.off("exit", kill);
    unattended?.removeEventListener("abort", kill);
  });
}

function failure(problem: string): CommandError {
  return new CommandError(
    "PASSWORD_COMMAND",
    exitCode.forbidden,
    `the context's password command ${problem}`,
    `run the command that "${commandText("context show")}" prints to check it, or use --password-file`,
  );
}
