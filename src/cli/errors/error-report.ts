import type { MetaStoreError } from "../../client/index.ts";
import { harmless, harmlessJson } from "../output/escape.ts";
import { typeable } from "../program-name.ts";
import { CommandError, type ExitCode, exitCode } from "./exit-codes.ts";
import type { ExplainedError } from "./explained-error.ts";
import { memberErrorTexts } from "./member-errors.ts";
import { ownMessage, parserErrorText } from "./parser-errors.ts";
import { requestErrorTexts } from "./request-errors.ts";

/** An error as the person or program that ran the command sees it. */
export interface ErrorReport {
  readonly exitCode: ExitCode;
  /** The gRPC status name, or a name of our own: USAGE, NOT_FOUND, CONDITION_FAILED. */
  readonly code: string;
  readonly message: string;
  /** What lies behind it; undefined when the message says it all. */
  readonly why: string | undefined;
  /** What to do next. */
  readonly hint: string | undefined;
  readonly etcdCode?: string;
  readonly endpoint?: string;
  readonly retryable?: boolean;
  readonly outcome?: string;
}

/**
 * Turns any error of a command into a report. Errors are told apart by name: their classes may not be loaded, and
 * loading them would cost every command its start-up time.
 */
export function toErrorReport(error: unknown): ErrorReport {
  if (!(error instanceof Error)) return plainReport(exitCode.runtime, "ERROR", String(error));
  if (error instanceof CommandError) {
    return { ...plainReport(error.exitCode, error.code, error.message), hint: error.hint };
  }
  switch (error.name) {
    case "MetaStoreError":
    case "CompactedError":
      return callReport(error as MetaStoreError);
    case "ExplainedError": {
      const { cause, explanation } = error as ExplainedError;
      return { ...callReport(cause), ...explanation };
    }
    case "UsageError":
      return { ...plainReport(exitCode.usage, "USAGE", ownMessage(error.message)), hint: hintOf(error) };
    case "StorageFailure":
      return { ...plainReport(exitCode.storageFailure, "STORAGE", error.message), hint: hintOf(error) };
    case "AssertionError":
      return {
        ...plainReport(exitCode.assertion, "INTERNAL", error.message),
        why: "this is a defect in MetaStore itself",
        hint: `report it with this trace\n${error.stack ?? ""}`,
      };
    default:
      return isOclifError(error)
        ? parseReport(error)
        : { ...plainReport(exitCode.runtime, "ERROR", error.message), why: causeOf(error) };
  }
}

/** "Error: ... / Why: ... / Try: ..." */
export function formatErrorReport(report: ErrorReport): string {
  const why = report.why === undefined ? "" : `Why:   ${report.why}\n`;
  const hint = report.hint === undefined ? "" : `Try:   ${typeable(report.hint)}\n`;
  // The server's words are in it, and whoever reads them may sit at a terminal.
  return harmless(`Error: ${report.message}\n${why}${hint}`);
}

export function toErrorJson(report: ErrorReport): string {
  const { exitCode: exit, why, hint, ...rest } = report;
  const text = JSON.stringify({
    error: {
      ...rest,
      ...(why === undefined ? {} : { why }),
      ...(hint === undefined ? {} : { hint: typeable(hint) }),
      exitCode: exit,
    },
  });
  return harmlessJson(text);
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

const unsureText = "the request was sent and may have been applied: read before you write again";

export function callReport(error: MetaStoreError): ErrorReport {
  const isUnsure = error.outcome === "unknown";
  const base = {
    code: error.code,
    endpoint: error.endpoint,
    retryable: error.retryable,
    outcome: error.outcome,
    ...(error.etcdCode === undefined ? {} : { etcdCode: error.etcdCode }),
  };
  const known = knownCallReport(error);
  return { ...base, ...known, why: isUnsure ? unsureText : known.why };
}

type CallText = Pick<ErrorReport, "exitCode" | "message" | "why" | "hint">;

/** What the transport says of a request so large that no service sees it. */
const oversizedText = /received message larger than max/;

export function isTooLarge({ etcdCode, message }: MetaStoreError): boolean {
  return etcdCode === "requestTooLarge" || oversizedText.test(message);
}

function knownCallReport(error: MetaStoreError): CallText {
  const at = `${error.endpoint}`;
  const code = isTooLarge(error) ? "requestTooLarge" : error.etcdCode;
  const text = code === undefined ? undefined : requestErrorTexts[code];
  // Known texts are said in our words; of the transport's own the size is in none of ours.
  if (text !== undefined) return { ...text, why: error.etcdCode === undefined ? error.message : undefined };
  if (error.etcdCode === "tooManyRequests") {
    return {
      exitCode: exitCode.unavailable,
      message: `${at} is overloaded`,
      why: undefined,
      hint: "wait a moment",
    };
  }
  return memberReport(error) ?? codeReport(error, at);
}

function memberReport(error: MetaStoreError): CallText | undefined {
  const text = error.etcdCode === undefined ? undefined : memberErrorTexts[error.etcdCode];
  if (text === undefined) return undefined;
  const exit = error.etcdCode === "memberNotFound" ? exitCode.notFound : codeReport(error, "").exitCode;
  return { exitCode: exit, ...text, why: undefined };
}

const loginTexts = new Set([
  "etcdserver: user name is empty",
  "etcdserver: authentication failed, invalid user ID or password",
]);

function codeReport(error: MetaStoreError, at: string): CallText {
  if (
    error.code === "UNAUTHENTICATED" ||
    error.code === "PERMISSION_DENIED" ||
    loginTexts.has(error.message)
  ) {
    return {
      exitCode: exitCode.forbidden,
      message: error.message,
      why: undefined,
      hint: "name a user that may do this with --user and --password-file",
    };
  }
  if (error.code === "UNAVAILABLE" && !error.message.startsWith("etcdserver:")) {
    return {
      exitCode: exitCode.unavailable,
      message: error.outcome === "unknown" ? `lost the connection to ${at}` : `cannot reach ${at}`,
      why: connectionCause(error.message),
      hint:
        "metastore serve starts a server here; --endpoints names another. One that runs and does not answer yet waits for " +
        "a majority of the members: its log names those that it misses",
    };
  }
  if (error.code === "UNAVAILABLE" || error.code === "DEADLINE_EXCEEDED") {
    const isRefused = error.code === "UNAVAILABLE";
    return {
      exitCode: exitCode.unavailable,
      message: isRefused ? `${at} cannot serve this now` : `${at} did not answer in time`,
      why: isRefused ? error.message : undefined,
      hint: isLeaderless(error) ? quorumHint : `${quorumHint}. If all run, wait longer with --timeout`,
    };
  }
  const message = error.message.replace(/^etcdserver: /, "");
  const hint = message.startsWith("Auth.Authenticate")
    ? "leave out --user (METASTORE_USER, ETCDCTL_USER)"
    : undefined;
  return { exitCode: exitCode.runtime, message, why: undefined, hint };
}

const quorumHint =
  "metastore cluster status --once shows which members run: a majority must. Start those that are missing; if they are " +
  "lost for good: metastore serve --force-new-cluster on one that is left";

/** No wait helps while the cluster has no leader. */
function isLeaderless({ etcdCode }: MetaStoreError): boolean {
  return etcdCode === "noLeader" || etcdCode === "timeoutConnectionLost";
}

const socketCauses = new Map([
  ["ECONNREFUSED", "connection refused: nothing listens there"],
  ["ENOTFOUND", "the host name does not resolve"],
  ["Name resolution failed", "the host name does not resolve"],
  ["EAI_AGAIN", "the host name could not be resolved just now"],
  ["ECONNRESET", "the server closed the connection"],
  ["ETIMEDOUT", "the connection timed out"],
  ["EHOSTUNREACH", "no route to the host"],
  ["ENETUNREACH", "no route to the host"],
]);

function connectionCause(message: string): string {
  for (const [code, cause] of socketCauses) if (message.includes(code)) return cause;
  return message;
}
