/** Defines a context, which is a named set of connection settings, and validates its fields. */

import { UsageError } from "../../../lib/errors.ts";
import { LaterFormatError } from "../../../lib/later-format.ts";
import { parseDuration } from "../../../lib/settings.ts";
import { commandText } from "../../../lib/text/command-text.ts";

/** The number of the config file's layout, in its field `format`. A file without that field has format 1. */
export const CONFIG_FORMAT = 1;

export const contextColors = ["red", "green", "yellow", "blue", "magenta", "cyan"] as const;

/** The TLS settings of a context. `ca`, `cert` and `key` are paths of PEM files. */
export interface ContextTls {
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  readonly insecureSkipVerify?: boolean | undefined;
}

/** The continuous archive of a context's cluster. */
export interface ContextArchive {
  /** A directory, or `s3://BUCKET/PATH`. */
  readonly url: string;
  /** The path of the file with the secret key. */
  readonly identity?: string | undefined;
}

/** The settings for one cluster, as the config file stores them. */
export interface Context {
  readonly endpoints: readonly string[];
  readonly tls?: ContextTls | undefined;
  readonly user?: string | undefined;
  /** A shell command that prints the password of `user` on its first line of output. */
  readonly passwordCommand?: string | undefined;
  readonly archive?: ContextArchive | undefined;
  /** The directory in which `metastore record` keeps the changes of the cluster. */
  readonly changes?: string | undefined;
  readonly namespace?: string | undefined;
  readonly readOnly?: boolean | undefined;
  /** The request timeout, as a duration such as "5s". */
  readonly timeout?: string | undefined;
  /** The colour of the context's name in prompts, in the terminal UIs and in `context list`. */
  readonly color?: (typeof contextColors)[number] | undefined;
}

/** The content of the config file. */
export interface Contexts {
  readonly current: string | undefined;
  readonly contexts: ReadonlyMap<string, Context>;
}

/** A description of the valid values of a field, and the function that checks a value. */
type Rule = readonly [expected: string, isValid: (value: unknown) => boolean];

const isText = (value: unknown): value is string => typeof value === "string" && value !== "";
const isMapping = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && value !== null && !Array.isArray(value);

const text: Rule = ["a non-empty string", isText];
const boolean: Rule = ["true or false", (value) => typeof value === "boolean"];
const format: Rule = [`${CONFIG_FORMAT}`, (value) => value === CONFIG_FORMAT];
const mapping: Rule = ["a mapping", isMapping];

const tlsRules: Record<keyof ContextTls, Rule> = {
  ca: text,
  cert: text,
  key: text,
  insecureSkipVerify: boolean,
};
const archiveRules: Record<keyof ContextArchive, Rule> = { url: text, identity: text };
const contextRules: Record<keyof Context, Rule> = {
  endpoints: [
    "a list of addresses",
    (value) => Array.isArray(value) && value.length > 0 && value.every(isText),
  ],
  tls: mapping,
  user: text,
  passwordCommand: text,
  archive: mapping,
  changes: text,
  namespace: text,
  readOnly: boolean,
  timeout: ["a positive duration such as 5s", isDuration],
  color: [`one of ${contextColors.join(", ")}`, (value) => contextColors.some((color) => color === value)],
};

function isDuration(value: unknown): boolean {
  try {
    return isText(value) && parseDuration(value) > 0;
  } catch {
    return false;
  }
}

/** Returns whether the text can be the name of a context. An address with a port or a scheme cannot. */
export function isContextName(name: string): boolean {
  return /^\w[\w.-]*$/.test(name);
}

/**
 * Returns a description of the first invalid field, or undefined. An unknown field is invalid, because
 * ignoring a misspelled `readOnly` would allow writes.
 */
function fieldProblem(value: unknown, rules: Record<string, Rule>, path: string): string | undefined {
  if (!isMapping(value)) return `${path || "the top level"} must be a mapping`;
  for (const [field, given] of Object.entries(value)) {
    const name = path === "" ? field : `${path}.${field}`;
    if (!Object.hasOwn(rules, field))
      return `${name} is unknown (the fields are ${Object.keys(rules).join(", ")})`;
    const [expected, isValid] = rules[field]!;
    if (given !== undefined && !isValid(given)) return `${name} must be ${expected}`;
  }
  return undefined;
}

/** Returns a description of what is wrong with a context, or undefined if the context is valid. */
export function contextProblem(name: string, value: unknown): string | undefined {
  if (!isContextName(name))
    return `the name ${JSON.stringify(name)} must consist of letters, digits, "_", "." and "-"`;
  const problem = fieldProblem(value, contextRules, name);
  if (problem !== undefined) return problem;
  const { endpoints, tls = {}, user, passwordCommand, archive } = value as Partial<Context>;
  if (endpoints === undefined) return `${name} has no endpoints`;
  if (passwordCommand !== undefined && user === undefined)
    return `${name} has a password command but no user`;
  if ((tls.cert === undefined) !== (tls.key === undefined))
    return `${name} must have both a client certificate and its key, or neither`;
  if (archive !== undefined && archive.url === undefined) return `${name}.archive has no url`;
  return (
    fieldProblem(tls, tlsRules, `${name}.tls`) ?? fieldProblem(archive ?? {}, archiveRules, `${name}.archive`)
  );
}

/**
 * Validates the parsed content of the config file at `path`.
 * @throws UsageError if a field is unknown or invalid, or if the file needs a later release.
 */
export function toContexts(content: unknown, path: string): Contexts {
  const file = (content ?? {}) as { format?: unknown; current?: string; contexts?: Record<string, Context> };
  if (typeof file.format === "number" && file.format > CONFIG_FORMAT)
    throw new LaterFormatError(path, { kind: "config file", found: file.format, known: CONFIG_FORMAT });
  const problem =
    fieldProblem(file, { format, current: text, contexts: mapping }, "") ??
    Object.entries(file.contexts ?? {})
      .map(([name, context]) => contextProblem(name, context))
      .find((each) => each !== undefined);
  if (problem !== undefined) throw invalidConfig(path, problem);
  return { current: file.current, contexts: new Map(Object.entries(file.contexts ?? {})) };
}

export function invalidConfig(path: string, problem: string): UsageError {
  return new UsageError(`invalid config file ${path}: ${problem}`, "correct the file in a text editor");
}

/**
 * Returns the context with the given name.
 * @throws UsageError if there is no such context.
 */
export function contextNamed({ contexts }: Contexts, name: string): Context {
  const context = contexts.get(name);
  if (context !== undefined) return context;
  throw new UsageError(
    `there is no context named ${JSON.stringify(name)}`,
    contexts.size === 0
      ? `create it with "${commandText("context add", "NAME", ["--endpoints", "HOST:PORT"])}"`
      : `use one of these contexts: ${[...contexts.keys()].join(", ")}`,
  );
}
