/** Implements the server log on top of pino, in etcd's JSON or console format. */

import pino from "pino";
import { isBug } from "../../lib/assert.ts";
import type { Clock } from "../../lib/clock.ts";
import { RequestError, UsageError } from "../../lib/errors.ts";
import type { LogFields, Logger } from "../../lib/logger.ts";
import { withSourcePositions } from "../../lib/source-positions.ts";
import { StandardOutput } from "./standard-output.ts";
import { LogTime } from "./timestamp.ts";

/** Where log lines are written: a pino stream in production, or an in-memory collector in tests. */
export interface LogDestination {
  write(line: string): void;
}

export interface ServerLogOptions {
  readonly level: "debug" | "info" | "warn" | "error";
  readonly format: "json" | "console";
  /** Log destinations: "stderr", "stdout" or file paths. */
  readonly outputs: readonly string[];
  readonly clock: Clock;
  /** If set, log lines go to this destination instead of the configured files or streams. */
  readonly destination?: LogDestination | undefined;
}

/**
 * The logger of a running member. Each event is one line, either JSON with etcd's keys (level, ts, caller,
 * msg) or tab-separated columns. Writes to files are synchronous so that the last lines before a crash are not lost.
 */
export interface ServerLog extends Logger {
  /** Returns a logger that writes to the same outputs with `name` in the `caller` field. */
  forModule(name: string): Logger;
  /** Number of lines that an output did not take, for example because its disk was full or its reader had stalled. */
  readonly linesLost: number;
  /** Closes the outputs. Lines that are logged afterwards are dropped. */
  close(): void;
}

/** Creates the logger and opens its outputs. Throws Node's error if a file cannot be opened. */
export function createServerLog(options: ServerLogOptions): ServerLog {
  let linesLost = 0;
  let isClosed = false;
  const onLost = (): void => {
    linesLost += 1;
  };
  const opened =
    options.destination === undefined ? options.outputs.map((output) => openOutput(output, onLost)) : [];
  const targets: readonly LogDestination[] =
    options.destination === undefined ? opened : [options.destination];
  const write = (line: string): void => {
    // Work that outlives the member, such as loading a module, may still log. A closed stream would throw.
    if (isClosed) return;
    const shown = options.format === "console" ? consoleLine(line) : line;
    for (const target of targets) target.write(shown);
  };
  const time = new LogTime(options.clock);
  const logger = pino(
    {
      level: options.level,
      base: null,
      messageKey: "msg",
      timestamp: () => `,"ts":"${time.now()}"`,
      formatters: { level: (label) => ({ level: label }) },
    },
    { write },
  );

  return {
    ...logOf(logger, "server"),
    forModule: (name) => logOf(logger, name),
    get linesLost() {
      return linesLost;
    },
    close() {
      isClosed = true;
      for (const output of opened) output.close();
    },
  };
}

/** A failure to log cannot be logged, so it is only counted. */
function openOutput(output: string, onLost: () => void): LogDestination & { close(): void } {
  const standard = StandardOutput.open(output, { writeFailed: () => undefined, dropped: onLost });
  if (standard !== undefined) return standard;
  const stream = pino.destination({ dest: destinationOf(output), sync: true, mkdir: true });
  stream.on("error", onLost);
  // Writes are synchronous, so only lines that failed can still be buffered. flushSync() is not used,
  // because it would retry them forever on a full disk.
  return { write: (line) => stream.write(line), close: () => stream.end() };
}

function logOf(logger: pino.Logger, caller: string): Logger {
  const child = logger.child({ caller });
  return {
    debug(message, fields) {
      if (child.isLevelEnabled("debug")) child.debug(safe(fields), "%s", message);
    },
    info(message, fields) {
      if (child.isLevelEnabled("info")) child.info(safe(fields), "%s", message);
    },
    warn(message, fields) {
      child.warn(safe(fields), "%s", message);
    },
    error(message, fields) {
      child.error(safe(fields), "%s", message);
    },
  };
}

function safe(fields: LogFields | undefined): Record<string, unknown> {
  return fields === undefined ? {} : loggable(fields);
}

function destinationOf(output: string): number | string {
  if (output === "stderr") return 2;
  if (output === "stdout") return 1;
  return output;
}

const secretName =
  /pass(?:word|wd|phrase)?$|secret|credential|authorization|cookie|private.?key|^token$|.token$/i;
/**
 * Log fields that are not redacted, although their names look like those of secrets. The initial cluster
 * token is only an identifier.
 */
const publicNames = new Set(["initial-cluster-token", "initialClusterToken"]);
const reservedNames = new Set(["level", "ts", "caller", "msg"]);
const depthMax = 5;
const redacted = "[redacted]";

/**
 * Returns the fields in the form in which they are logged:
 *
 * - Fields and nested object properties whose names suggest a secret are redacted.
 * - An error becomes its message. The stack of an unexpected error is added as `stacktrace`.
 * - A bigint becomes hexadecimal, as etcd prints ids, and a byte array becomes its length.
 * - A name that the log line itself uses, such as `level`, is prefixed with an underscore.
 */
export function loggable(fields: LogFields): Record<string, unknown> {
  const result: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(fields)) {
    result[reservedNames.has(name) ? `_${name}` : name] = isSecret(name) ? redacted : loggableValue(value, 0);
    if (value instanceof Error && !isExpectedError(value)) result["stacktrace"] = stackOf(value);
  }
  return result;
}

/** Returns whether the error is a usage or request error, for which a stack trace would add nothing. */
function isExpectedError(error: Error): boolean {
  return error instanceof UsageError || error instanceof RequestError;
}

function loggableValue(value: unknown, depth: number): unknown {
  if (typeof value === "bigint") return BigInt.asUintN(64, value).toString(16);
  if (typeof value === "function" || typeof value === "symbol") return String(value);
  if (typeof value !== "object" || value === null) return value;
  if (value instanceof Error) return value.message;
  if (value instanceof Uint8Array) return `${value.byteLength} bytes`;
  // The depth limit also terminates circular structures.
  if (depth === depthMax) return "[nested]";
  if (Array.isArray(value)) return value.map((item) => loggableValue(item, depth + 1));
  if (value instanceof Map || value instanceof Set) return loggableValue([...value], depth);
  return Object.fromEntries(
    Object.entries(value).map(([name, inner]) => [
      name,
      isSecret(name) ? redacted : loggableValue(inner, depth + 1),
    ]),
  );
}

function isSecret(name: string): boolean {
  return secretName.test(name) && !publicNames.has(name);
}

function stackOf(error: Error): string {
  const causes: string[] = [];
  let current: unknown = error;
  while (current instanceof Error && causes.length < depthMax) {
    causes.push(current.stack ?? current.message);
    current = current.cause;
  }
  const stack = causes.join("\ncaused by: ");
  // Translating reads a source map of several megabytes, which a lost connection or a full disk does not justify.
  return isBug(error) ? withSourcePositions(stack) : stack;
}

/**
 * Converts a JSON log line to the format of --log-format=console: tab-separated time, level, caller and
 * message, followed by the other fields as JSON. A line that is not a JSON object is returned unchanged.
 */
export function consoleLine(line: string): string {
  const parsed = parseObject(line);
  if (parsed === undefined) return line;
  const { level, ts, caller, msg, ...rest } = parsed;
  const columns = [ts, level, caller, msg].map((column) => String(column ?? ""));
  if (Object.keys(rest).length > 0) columns.push(JSON.stringify(rest));
  return `${columns.map(escapeControlCharacters).join("\t")}\n`;
}

/**
 * Escapes control characters. Messages can contain keys and names chosen by clients, which must not be able
 * to control a terminal.
 */
function escapeControlCharacters(text: string): string {
  return text.replace(
    /\p{Cc}/gu,
    (character) => `\\x${character.charCodeAt(0).toString(16).padStart(2, "0")}`,
  );
}

function parseObject(line: string): Record<string, unknown> | undefined {
  try {
    const parsed: unknown = JSON.parse(line);
    return typeof parsed === "object" && parsed !== null && !Array.isArray(parsed)
      ? (parsed as Record<string, unknown>)
      : undefined;
  } catch {
    return undefined;
  }
}
