/**
 * Converts any error that a command throws into a report with a message, a cause, a hint and an exit code,
 * and formats the report as text or JSON.
 */

import type { CompactedError, FailureReason, MetaStoreError } from "../../../client/index.ts";
import type { UndoError } from "../../../history/index.ts";
import { isBug } from "../../../lib/assert.ts";
import { fromUtf8 } from "../../../lib/bytes.ts";
import { type ErrorName, errorTable } from "../../../lib/errors.ts";
import { withSourcePositions } from "../../../lib/source-positions.ts";
import { commandText } from "../../../lib/text/command-text.ts";
import { escapeControls, escapeJsonControls } from "../output/escape.ts";
import { CommandError, type ExitCode, exitCode } from "./exit-codes.ts";
import type { ExplainedError } from "./explained-error.ts";
import { requestErrorTexts } from "./request-errors.ts";
import { suggest } from "./suggestion.ts";
import { thinnedHint, toCommandError } from "./undo-problems.ts";

/** An error as it is shown to the user or script that ran the command. */
export interface ErrorReport {
  readonly exitCode: ExitCode;
  /** The gRPC status name, or a CLI code such as USAGE, NOT_FOUND or CONDITION_FAILED. */
  readonly code: string;
  readonly message: string;
  /**
   * The text printed after "Why:", if any. It is the cause of the error, or a warning that the request may
   * have been applied.
   */
  readonly why: string | undefined;
  /** Advice on how to fix the error, printed after "Try:". */
  readonly hint: string | undefined;
  readonly etcdCode?: string;
  readonly endpoint?: string;
  readonly retryable?: boolean;
  readonly outcome?: string;
}

/** The exit code for each reason of an object store's failure. A wrong location counts as invalid input. */
const storeExitCodes: Readonly<Record<string, ExitCode>> = {
  objectMissing: exitCode.usage,
  storeMissing: exitCode.usage,
  denied: exitCode.forbidden,
  unavailable: exitCode.unavailable,
};

/** Returns true for a MetaStoreError or one of its subclasses, without loading the client library. */
function isCallError(error: Error): error is MetaStoreError {
  return "etcdCode" in error;
}

/**
 * Converts any error to a report. Most errors are distinguished by `name`, because importing their classes
 * would slow down the start of every command.
 */
export function toErrorReport(error: unknown): ErrorReport {
  if (!(error instanceof Error)) return plainReport(exitCode.runtime, "ERROR", String(error));
  if (error instanceof CommandError) {
    return { ...plainReport(error.exitCode, error.code, error.message), hint: error.hint };
  }
  if (isCallError(error)) return callReport(error);
  if (isBug(error)) return bugReport(error);
  switch (error.name) {
    case "ExplainedError": {
      const { cause, explanation } = error as ExplainedError;
      return { ...callReport(cause), ...explanation };
    }
    case "UsageError":
      if ("isMemberRemoved" in error)
        return {
          ...plainReport(exitCode.memberRemoved, "MEMBER_REMOVED", error.message),
          hint: hintOf(error),
        };
      return {
        ...plainReport(exitCode.usage, "USAGE", unwrapParserMessage(error.message)),
        hint: hintOf(error),
      };
    case "UndoError":
      return toErrorReport(toCommandError(error as UndoError));
    case "StorageFailure":
      return { ...plainReport(exitCode.storageFailure, "STORAGE", error.message), hint: hintOf(error) };
    case "ObjectStoreError": {
      const exit = storeExitCodes[(error as Error & { reason: string }).reason] ?? exitCode.storageFailure;
      return { ...plainReport(exit, "OBJECT_STORE", error.message), hint: hintOf(error) };
    }
    default:
      return isOclifError(error)
        ? parseReport(error)
        : { ...plainReport(exitCode.runtime, "ERROR", error.message), why: causeOf(error) };
  }
}

/** Returns the report for an error that the user cannot have caused. It asks for a bug report, and has the stack trace. */
export function bugReport(error: unknown): ErrorReport {
  const { message, stack } = error instanceof Error ? error : new Error(String(error));
  return {
    ...plainReport(exitCode.assertion, "INTERNAL", message),
    why: "this is a bug in MetaStore",
    hint: `report it with this stack trace\n${withSourcePositions(stack ?? "")}`,
  };
}

/**
 * Formats an error report as up to three parts, labelled "Error:", "Why:" and "Try:". Each part starts on a
 * new line.
 */
export function formatErrorReport(report: ErrorReport): string {
  const why = report.why === undefined ? "" : `Why:   ${report.why}\n`;
  const hint = report.hint === undefined ? "" : `Try:   ${report.hint}\n`;
  // The report may contain text from the server, so escape control characters before they reach a terminal.
  return escapeControls(`Error: ${report.message}\n${why}${hint}`);
}

export function toErrorJson(report: ErrorReport): string {
  const { exitCode: exit, why, hint, ...rest } = report;
  const text = JSON.stringify({
    error: {
      ...rest,
      ...(why === undefined ? {} : { why }),
      ...(hint === undefined ? {} : { hint }),
      exitCode: exit,
    },
  });
  return escapeJsonControls(text);
}

function plainReport(exit: ExitCode, code: string, message: string): ErrorReport {
  return { exitCode: exit, code, message, why: undefined, hint: undefined };
}

function hintOf(error: Error): string | undefined {
  const hint = (error as Error & { hint?: unknown }).hint;
  return typeof hint === "string" && hint !== "" ? hint : undefined;
}

function causeOf(error: Error): string | undefined {
  return error.cause instanceof Error ? error.cause.message : undefined;
}

function isOclifError(error: Error): boolean {
  return "oclif" in error;
}

function parseReport(error: Error): ErrorReport {
  const { message, hint } = parserErrorText(error);
  return { ...plainReport(exitCode.usage, "USAGE", message), hint };
}

const unknownOutcomeText =
  "the request was sent and may have been applied; check the current state before retrying";

export function callReport(error: MetaStoreError): ErrorReport {
  const isOutcomeUnknown = error.outcome === "unknown";
  const base = {
    code: error.code,
    endpoint: error.endpoint,
    retryable: error.retryable,
    outcome: error.outcome,
    ...(error.etcdCode === undefined ? {} : { etcdCode: error.etcdCode }),
  };
  const known = knownCallReport(error);
  return { ...base, ...known, why: isOutcomeUnknown ? unknownOutcomeText : known.why };
}

type CallText = Pick<ErrorReport, "exitCode" | "message" | "why" | "hint">;

export function isTooLarge({ etcdCode, reason }: MetaStoreError): boolean {
  return etcdCode === "requestTooLarge" || reason === "requestTooLarge";
}

/** Returns whether a call failed because of missing or wrong credentials, or a missing permission. */
export function isForbidden(error: MetaStoreError | undefined): boolean {
  return error !== undefined && knownCallReport(error).exitCode === exitCode.forbidden;
}

function knownCallReport(error: MetaStoreError): CallText {
  const at = `${error.endpoint}`;
  // The client's own messages name the timelines and say what to do.
  const own = { message: error.message, why: undefined, hint: undefined };
  if ((error as CompactedError).isNewTimeline) return { ...own, exitCode: exitCode.compacted };
  const { thinnedKey, isErased } = error as CompactedError;
  if (thinnedKey !== undefined)
    return { ...own, exitCode: exitCode.compacted, hint: thinnedHint(fromUtf8(thinnedKey), isErased) };
  if (error.reason === "mixedEndpoints") return { ...own, exitCode: exitCode.runtime };
  const code = isTooLarge(error) ? "requestTooLarge" : error.etcdCode;
  const text = code === undefined ? undefined : requestErrorTexts()[code];
  // Known errors get the CLI's own wording. A gRPC size error is kept as the cause, because only it states
  // the sizes.
  if (text !== undefined)
    return { ...text, why: error.etcdCode === undefined ? error.message : detailOf(error.etcdCode, error) };
  if (error.etcdCode === "tooManyRequests") {
    return {
      exitCode: exitCode.unavailable,
      message: `${at} is overloaded`,
      why: undefined,
      hint: "wait a moment and retry",
    };
  }
  return memberReport(error) ?? codeReport(error, at);
}

/** Returns what the server has added to the constant text of an error, such as the usage of a quota. */
function detailOf(name: ErrorName, { message }: MetaStoreError): string | undefined {
  const start = `${errorTable[name].text}: `;
  return message.includes(start) ? message.slice(message.indexOf(start) + start.length) : undefined;
}

function memberReport(error: MetaStoreError): CallText | undefined {
  const text = error.etcdCode === undefined ? undefined : memberErrorTexts()[error.etcdCode];
  if (text === undefined) return undefined;
  const exit = error.etcdCode === "memberNotFound" ? exitCode.notFound : codeReport(error, "").exitCode;
  return { exitCode: exit, ...text, why: undefined };
}

const permissionHint =
  "authenticate as a user with the required permission, using --user and --password-file";

/** Hints for the authentication errors that have the gRPC code of an invalid argument. */
const authHints: Partial<Readonly<Record<ErrorName, string>>> = {
  userEmpty: "the cluster requires authentication; add --user and --password-file",
  authFailed:
    "check the name in --user and the password; if a file or a variable has a password, --user takes only a name",
};

function codeReport(error: MetaStoreError, at: string): CallText {
  if (error.reason === "readOnly") {
    return {
      exitCode: exitCode.forbidden,
      message: "the context is read-only, so the change was not sent",
      why: undefined,
      hint: "add --force-write to make the change anyway, or choose another context with --context",
    };
  }
  const isDenied = error.code === "UNAUTHENTICATED" || error.code === "PERMISSION_DENIED";
  const authHint = (error.etcdCode && authHints[error.etcdCode]) ?? (isDenied ? permissionHint : undefined);
  if (authHint !== undefined)
    return { exitCode: exitCode.forbidden, message: error.message, why: undefined, hint: authHint };
  if (error.code === "UNAVAILABLE" && error.reason !== undefined) {
    const isFirstUse = at === defaultEndpoint && error.reason === "connectionRefused";
    return {
      exitCode: exitCode.unavailable,
      message: error.outcome === "unknown" ? `lost the connection to ${at}` : `cannot reach ${at}`,
      why: causeOfFailedConnection(error),
      hint: `${unreachableHint()}${isFirstUse ? firstUseHint() : ""}${error.reason === "connectTimeout" ? slowLinkHint : ""}`,
    };
  }
  if (error.code === "UNAVAILABLE" || error.code === "DEADLINE_EXCEEDED") {
    const isUnavailable = error.code === "UNAVAILABLE";
    return {
      exitCode: exitCode.unavailable,
      message: isUnavailable ? `${at} cannot serve the request right now` : `${at} did not respond in time`,
      why: isUnavailable ? error.message : undefined,
      hint: isLeaderless(error)
        ? quorumHint()
        : `${quorumHint()}. If all members are running, increase --timeout`,
    };
  }
  const message = error.message.replace(/^etcdserver: /, "");
  return { exitCode: exitCode.runtime, message, why: undefined, hint: undefined };
}

/** The endpoint of a command for which no flag, variable or context names one. */
export const defaultEndpoint = "127.0.0.1:2379";

const unreachableHint = (): string =>
  `check that the server is running and that --endpoints names it, or run "${commandText("doctor")}"`;

const firstUseHint = (): string => `. If you have no server yet, "${commandText("serve")}" starts one`;
const slowLinkHint = ". On a slow link, increase --timeout";

/** Returns the hint for a cluster that may have lost its quorum. */
export const quorumHint = (): string =>
  `run "${commandText("doctor")}" to find out whether a majority of the members is running, and what to do if not`;

/**
 * Returns whether the call failed because the contacted member has no leader or lost its connection to the
 * leader. The CLI does not suggest a longer timeout in that case.
 */
function isLeaderless({ etcdCode }: MetaStoreError): boolean {
  return etcdCode === "noLeader" || etcdCode === "timeoutConnectionLost";
}

function causeOfFailedConnection({ reason, message }: MetaStoreError): string {
  if (reason !== "connectTimeout") return (reason && connectionCauses[reason]) ?? message;
  return message.includes("host name") ? "the lookup of the host name timed out" : "the connection timed out";
}

const connectionCauses: Partial<Readonly<Record<FailureReason, string>>> = {
  connectionRefused: "connection refused: nothing is listening at that address",
  unknownHost: "the host name does not resolve",
  lookupFailed: "temporary failure in name resolution",
  connectionClosed: "the server closed the connection",
  noRoute: "no route to the host",
};

/** Returns the messages and hints for etcd errors that concern cluster members, by error name. */
const memberErrorTexts = (): Partial<Readonly<Record<ErrorName, { message: string; hint: string }>>> => ({
  memberNotFound: {
    message: "no such member",
    hint: `${commandText("member list")} shows the current members; the id of a removed member is never reused`,
  },
  memberExists: {
    message: "a member with that id already exists",
    hint: `check "${commandText("member list")}", and retry in a second`,
  },
  peerUrlExists: {
    message: "another member already uses one of these peer URLs",
    hint: `${commandText("member list")} shows each member's peer URLs`,
  },
  memberUrlsInvalid: {
    message: "invalid peer URLs",
    hint: "use http://HOST:PORT, without a path",
  },
  memberNotLearner: {
    message: "only a learner can be promoted",
    hint: `${commandText("member list")} shows which members are learners`,
  },
  learnerNotReady: {
    message: "the learner has not caught up with the leader yet, or too few members are connected",
    hint: `${commandText("cluster status", ["--once"])} shows the learner's lag; retry when it is small`,
  },
  learnerTooMany: {
    message: "the cluster already has the maximum number of learners",
    hint: "promote or remove a learner first, or start the servers with a larger --max-learners",
  },
  learner: {
    message: "a learner cannot serve this request",
    hint: `use a voting member in --endpoints; see "${commandText("member list")}"`,
  },
  memberNotEnoughStarted: {
    message: "the change would leave too few started members for a quorum",
    hint: `start or remove the members that "${commandText("member list")}" shows as unstarted`,
  },
  unhealthy: {
    message: "the cluster is not healthy enough for this change",
    hint: `find the unreachable member with "${commandText("cluster health", ["--cluster"])}", then start it, or remove it with "${commandText("member remove")}" before adding another. A member counts as healthy after it has been connected for 5 seconds`,
  },
  notLeader: {
    message: "the request must be sent to the leader, but the contacted member is not the leader",
    hint: commandText("leader show"),
  },
  badLeaderTransferee: {
    message: "leadership can only be transferred to a voting member",
    hint: commandText("member list"),
  },
  leaderTransferTimeout: {
    message: "the leadership transfer failed or timed out",
    hint: `${commandText("cluster status", ["--once"])} shows whether the target member is lagging`,
  },
});

/**
 * An error from oclif's argument parser. It may list the invalid flags or arguments, and those that the
 * command accepts.
 */
interface ParserError extends Error {
  readonly flags?: readonly string[];
  readonly args?: readonly (string | { readonly name: string })[];
  readonly parse?: {
    readonly input?: {
      readonly flags?: Readonly<Record<string, { readonly hidden?: boolean; readonly aliases?: string[] }>>;
      readonly args?: Readonly<Record<string, unknown>>;
    };
  };
}

const helpHint = "add --help to the command to see its arguments and flags";
const dashHint = 'if a key or value starts with a dash, put "--" before it';

/** Returns the message and hint for an error from oclif's parser. */
function parserErrorText(error: ParserError): { readonly message: string; readonly hint: string } {
  const { flags, args, parse } = error;
  if (flags?.[0] !== undefined) return unknownFlagText(flags[0], parse?.input ?? {});
  // Unexpected arguments are listed as their text, and missing ones as their definitions.
  if (typeof args?.[0] === "string") {
    const hint = "quote keys and values that contain spaces";
    return { message: `unexpected argument ${JSON.stringify(args[0])}`, hint };
  }
  if (args?.[0] !== undefined) {
    const names = args.map((arg) => (typeof arg === "string" ? arg : arg.name).toUpperCase());
    return { message: `missing ${names.join(" and ")}`, hint: helpHint };
  }
  return { message: plainMessage(error.message), hint: helpHint };
}

function unknownFlagText(
  given: string,
  { flags = {}, args = {} }: NonNullable<NonNullable<ParserError["parse"]>["input"]>,
): { readonly message: string; readonly hint: string } {
  const flag = given.replace(/=.*$/s, "");
  const names = Object.entries(flags)
    .filter(([, { hidden }]) => hidden !== true)
    .flatMap(([name, { aliases = [] }]) => [name, ...aliases]);
  const nearest = flag.startsWith("--") ? suggest(flag.slice(2), names) : undefined;
  const message = `unknown flag ${flag}`;
  if (flag === "--jq")
    return { message, hint: "pipe the output into jq, and add -o json unless it is a JSON value" };
  // git has this flag. The nearest name would be --auth, which means something else.
  if (flag === "--author" && names.includes("by")) return { message, hint: "--by" };
  if (nearest !== undefined) return { message, hint: `--${nearest}` };
  return { message, hint: Object.keys(args).length > 0 ? `${dashHint}; ${helpHint}` : helpHint };
}

/**
 * Search-and-replace rules that reword the error messages of oclif's argument parser. They are applied in
 * order.
 */
const replacements: readonly (readonly [RegExp, string])[] = [
  // biome-ignore lint/suspicious/noControlCharactersInRegex: colours are control sequences
  [/\u001b\[[\d;]*m/g, ""],
  [/^The following errors? occurred:\s*/, ""],
  [/Missing required flag (\S+)/g, "missing required flag --$1"],
  [/Flag (--\S+) expects a value/, "$1 requires a value"],
  [/Expected (--\S+?)=(.*) to be one of: (.*)/, "invalid value $2 for $1; expected one of: $3"],
  [/(--[\w-]+)=.* cannot also be provided when using (--[\w-]+)/g, "$1 and $2 cannot be used together"],
  [/\s*\n\s*/g, "; "],
];

/**
 * A search-and-replace rule that rewords oclif's error for an invalid integer flag. The rule takes the flag's
 * name from the "Parsing --flag" prefix of the message, so it must run before that prefix is removed.
 */
const integerWording = [
  /^Parsing (--\S+)\s+Expected an integer (.*) but received: (.*)/,
  "$1 must be an integer $2, but got $3",
] as const;

function plainMessage(message: string): string {
  return replacements
    .reduce(
      (text, [pattern, words]) => text.replace(pattern, words),
      unwrapParserMessage(message.replace(...integerWording)),
    )
    .trim();
}

/**
 * Removes the "Parsing --flag" prefix and the --help remark that oclif adds to an error thrown while it
 * parses a flag.
 */
function unwrapParserMessage(message: string): string {
  return message.replace(/^Parsing --\S+\s+/, "").replace(/\nSee more help with --help$/, "");
}
