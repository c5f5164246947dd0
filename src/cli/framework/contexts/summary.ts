/** Describes contexts for `context list` and `context show`. */

import { Chalk } from "chalk";
import { type Environment, environmentSetting } from "../../../lib/settings.ts";
import { escapeControls } from "../output/escape.ts";
import type { JsonRecord } from "../output/json-records.ts";
import type { Output } from "../output/output.ts";
import { formatTable } from "../output/table.ts";
import type { Context } from "./context.ts";

/**
 * Returns the name of the context (saved connection settings) in use: METASTORE_CONTEXT, or else the config
 * file's current context. Prints a notice if an environment variable overrides the config file's choice.
 */
export function contextInUse(
  current: string | undefined,
  environment: Environment,
  out: Output,
): string | undefined {
  const name = environment["METASTORE_CONTEXT"] || current;
  if (name !== current)
    out.notice(
      `METASTORE_CONTEXT is set, so commands in this shell use the context ${JSON.stringify(name)} by default`,
    );
  if (name !== undefined && environmentSetting(environment, "ENDPOINTS") !== undefined)
    out.notice(
      "METASTORE_ENDPOINTS or ETCDCTL_ENDPOINTS is set, so commands without --context connect to those servers",
    );
  return name;
}

/** Returns a context as JSON. Its fields have the names that they have in the config file. */
export function contextRecord(name: string, context: Context, isCurrent: boolean): JsonRecord {
  return { name, current: isCurrent, ...context, readOnly: context.readOnly === true } as JsonRecord;
}

/** Formats the contexts as a table. With `isColored`, each row has the colour of its context. */
export function contextTable(
  contexts: readonly (readonly [string, Context])[],
  current: string | undefined,
  isColored: boolean,
): string {
  const rows = contexts.map(([name, { endpoints, user = "", namespace = "", readOnly }]) =>
    [
      `${name === current ? "*" : " "} ${name}`,
      readOnly ? "read-only" : "read-write",
      user,
      namespace,
      endpoints.join(","),
    ].map(escapeControls),
  );
  const chalk = new Chalk({ level: isColored ? 1 : 0 });
  const lines = formatTable(["  NAME", "ACCESS", "USER", "NAMESPACE", "ENDPOINTS"], rows).split("\n");
  const colors = [undefined, ...contexts.map(([, { color }]) => color)];
  return lines.map((line, index) => (colors[index] ? chalk[colors[index]](line) : line)).join("\n");
}
