/** Reads the flags for the level, format and destinations of the server's log. */

import { UsageError } from "../../../lib/errors.ts";
import type { Settings } from "../parse/settings.ts";

export interface LogConfig {
  /** True if the user chose the log format explicitly, with a flag, an environment variable or the config file. */
  readonly isFormatSet: boolean;
  readonly level: "debug" | "info" | "warn" | "error";
  readonly format: "json" | "console";
  /** Log destinations: "stderr", "stdout" or file paths. */
  readonly outputs: readonly string[];
}

/** Maps each --log-level value that etcd accepts to one of MetaStore's four log levels. */
const levels = new Map<string, LogConfig["level"]>([
  ["debug", "debug"],
  ["info", "info"],
  ["warn", "warn"],
  ["warning", "warn"],
  ["error", "error"],
  ["dpanic", "error"],
  ["panic", "error"],
  ["fatal", "error"],
]);

/**
 * Returns the logging settings. Without --log-format, the console format is used if all output goes to a
 * terminal's stderr. Throws UsageError for an unknown level or format.
 */
export function logOf(settings: Settings, isTerminal: boolean): LogConfig {
  const { text, source } = settings.raw("log-level");
  const level = levels.get(text.toLowerCase());
  if (level === undefined) {
    throw new UsageError(
      `${source}: ${JSON.stringify(text)} is not a valid value`,
      "Use one of: debug, info, warn, error, panic, fatal.",
    );
  }
  const outputs = settings.list("log-outputs").map(outputOf);
  const isConsole = settings.isSet("log-format")
    ? settings.choice("log-format") === "console"
    : isTerminal && outputs.every((output) => output === "stderr");
  return {
    level,
    format: isConsole ? "console" : "json",
    isFormatSet: settings.isSet("log-format"),
    outputs: outputs.length === 0 ? ["stderr"] : [...new Set(outputs)],
  };
}

/**
 * Converts an item of --log-outputs to "stderr", "stdout" or a file path. "systemd/journal" becomes "stderr", because
 * systemd sends a service's stderr to the journal.
 */
function outputOf(name: string): string {
  return name === "default" || name === "systemd/journal"
    ? "stderr"
    : name.replace(/^file:\/\/(?:localhost)?(?=\/)/, "");
}
