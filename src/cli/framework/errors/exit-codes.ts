/** The CLI's exit codes, and the errors that commands throw to select one. */

import { isHeeded } from "../signals.ts";

/** Process exit codes. `metastore help exit-codes` prints them with their meanings. */
export const exitCode = {
  ok: 0,
  runtime: 1,
  usage: 2,
  notFound: 3,
  unavailable: 4,
  forbidden: 5,
  conditionFailed: 6,
  noSpace: 7,
  compacted: 8,
  partial: 9,
  expiring: 10,
  lockLost: 11,
  assertion: 70,
  storageFailure: 74,
  memberRemoved: 77,
  commandNotStarted: 126,
  commandNotFound: 127,
  hungUp: 129,
  interrupted: 130,
  terminated: 143,
} as const;
export type ExitCode = (typeof exitCode)[keyof typeof exitCode];

export const exitCodeMeanings: readonly (readonly [ExitCode, string])[] = [
  [exitCode.ok, "success"],
  [exitCode.runtime, "general failure that no other code covers"],
  [exitCode.usage, "invalid flags, arguments or input"],
  [exitCode.notFound, "the key, lease or member does not exist"],
  [exitCode.unavailable, "the cluster is unreachable or unavailable, or did not respond within --timeout"],
  [exitCode.forbidden, "authentication failed or permission was denied"],
  [
    exitCode.conditionFailed,
    "a condition failed or a conflict occurred, for example: an --if-* flag did not hold, a lock was not acquired within --wait, another client changed the keys, or a transaction without an else block failed",
  ],
  [exitCode.noSpace, "the storage quota or the quota of a prefix is exceeded, or an alarm is active"],
  [exitCode.compacted, "the requested revision has been compacted"],
  [exitCode.partial, "partial failure: some members are unreachable or unhealthy, or doctor found a problem"],
  [exitCode.expiring, "a certificate has expired or expires soon"],
  [exitCode.lockLost, "the lock or the leadership was lost"],
  [exitCode.assertion, "internal error (a bug in MetaStore)"],
  [exitCode.storageFailure, "disk failure, corrupt data or a corrupt snapshot"],
  [exitCode.memberRemoved, "the member that serve runs was removed from its cluster; do not restart it"],
  [exitCode.commandNotStarted, "the command after -- could not be started"],
  [exitCode.commandNotFound, "the command after -- was not found"],
  [exitCode.hungUp, "the terminal was closed (SIGHUP)"],
  [exitCode.interrupted, "interrupted by Ctrl-C"],
  [exitCode.terminated, "terminated by SIGTERM"],
];

/** Signals that stop a command, and the exit code for each. The command cleans up before it exits. */
export const exitSignals = (
  [
    ["SIGHUP", exitCode.hungUp],
    ["SIGINT", exitCode.interrupted],
    ["SIGTERM", exitCode.terminated],
  ] as const
).filter(([signal]) => isHeeded(signal));

/**
 * Thrown to exit with a given code without printing an error, for example after the command has reported the
 * failure itself.
 */
export class ExitWith extends Error {
  override readonly name = "ExitWith";
  readonly exitCode: number;

  constructor(code: number) {
    super(`exit with ${code}`);
    this.exitCode = code;
  }
}

/** A failure detected by the command itself, such as a missing key or a failed condition. */
export class CommandError extends Error {
  override readonly name = "CommandError";
  readonly exitCode: ExitCode;
  /** The value of `code` in JSON error output. */
  readonly code: string;
  /** What to do next, or undefined if there is no suggestion. */
  readonly hint: string | undefined;

  constructor(code: string, exit: ExitCode, message: string, hint?: string) {
    super(message);
    this.code = code;
    this.exitCode = exit;
    this.hint = hint;
  }
}

/** Returns the error for a failed write to stdout. */
export function outputError(cause: Error): CommandError {
  const hint = "check the free space and permissions of the output destination";
  return new CommandError("OUTPUT", exitCode.runtime, `cannot write to stdout: ${cause.message}`, hint);
}
