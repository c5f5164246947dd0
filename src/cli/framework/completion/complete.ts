/** Computes the candidates for a partly typed command line, within a deadline and without prompting. */

import { once } from "node:events";
import { readFile } from "node:fs/promises";
import type { Config } from "@oclif/core";
import { TIMER_MS_MAX } from "../../../lib/clock.ts";
import { type Environment, parseDuration } from "../../../lib/settings.ts";
import { loadContexts } from "../contexts/selection.ts";
import { toConnectOptions, toConnectOptionsFor } from "../flags.ts";
import { type Candidate, type Expectation, expectationOf } from "./expectation.ts";
import type { TypedLine } from "./shell-words.ts";

/** Characters that a terminal or the line editor would interpret, or that the CLI rejects in arguments. */
const unprintable = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\ufffd]/u;

/**
 * Returns the candidates for the word at the cursor, or "files" if the shell should complete a file name.
 * Context names and keys are omitted if they cannot be read within the timeout.
 */
export async function complete(
  definitions: Pick<Config, "commands" | "topics">,
  line: TypedLine,
  environment: Environment,
): Promise<Candidate[] | "files"> {
  const expected = expectationOf(definitions, line);
  if (expected.source === "files") return "files";
  const typed = line.current.slice(expected.lead.length);
  const timeoutMs = Math.min(parseDuration(environment["METASTORE_COMPLETE_TIMEOUT"] || "2s"), TIMER_MS_MAX);
  const over = new AbortController();
  const timer = setTimeout(() => over.abort(), timeoutMs);
  const found = await Promise.race([
    lookUp(expected, typed, environment, timeoutMs, over.signal).catch(() => []),
    once(over.signal, "abort").then(() => []),
  ]);
  clearTimeout(timer);
  over.abort();
  return [...expected.listed, ...found]
    .filter(({ value }) => value.startsWith(typed) && !unprintable.test(value))
    .filter(({ value }) => !(expected.isDashAFlag && value.startsWith("-")))
    .map((candidate) => ({ ...candidate, value: expected.lead + candidate.value }));
}

async function lookUp(
  { source, flags }: Expectation,
  typed: string,
  environment: Environment,
  timeoutMs: number,
  over: AbortSignal,
): Promise<Candidate[]> {
  if (source === "contexts") {
    const { contexts } = await loadContexts(flags.config, environment);
    return [...contexts.keys()].map((value) => ({ value }));
  }
  if (source !== "keys") return [];
  // A command that reads from the cluster named by --from, such as `mirror`, takes keys of that cluster.
  const options = await (flags.from === undefined
    ? toConnectOptions(flags, environment, readFile, over)
    : toConnectOptionsFor(flags.from, flags, environment, readFile, over));
  const { connect } = await import("../../../client/index.ts");
  const { keyCandidates } = await import("./live-keys.ts");
  over.throwIfAborted();
  const client = connect({ ...options, readOnly: true, connectTimeoutMs: timeoutMs, timeoutMs });
  over.addEventListener("abort", () => client.destroy());
  return keyCandidates(client, typed);
}
