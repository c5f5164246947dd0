/** Implements the server log on top of pino, in etcd's JSON or console format. */

import pino from "pino";
import type { Clock } from "../../lib/clock.ts";
import type { LogFields, Logger } from "../../lib/logger.ts";
import { consoleLine } from "./console-format.ts";
import { loggable } from "./fields.ts";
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
 * msg) or tab-separated columns. Writes are synchronous so that the last lines before an exit are not lost.
 */
export interface ServerLog extends Logger {
  /** Returns a logger that writes to the same outputs with `name` in the `caller` field. */
  forModule(name: string): Logger;
  /** Number of failed writes to the log's outputs, for example to a full disk. */
  readonly linesLost: number;
  /** Closes the outputs. Lines that are logged afterwards are dropped. */
  close(): void;
}

/** Creates the logger and opens its outputs. Throws Node's error if a file cannot be opened. */
export function createServerLog(options: ServerLogOptions): ServerLog {
  let linesLost = 0;
  let isClosed = false;
  const opened =
    options.destination === undefined
      ? options.outputs.map((output) => {
          const stream = pino.destination({ dest: destinationOf(output), sync: true, mkdir: true });
          // A failure to log cannot be logged, so it is only counted.
          stream.on("error", () => {
            linesLost += 1;
          });
          return stream;
        })
      : [];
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
      // Writes are synchronous, so only lines that failed can still be buffered. flushSync() is not used,
      // because it would retry them forever on a full disk.
      for (const stream of opened) stream.end();
    },
  };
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
