/**
 * Defines the global flags, and resolves them and their environment variables into an output format and
 * client options.
 */

import { statSync } from "node:fs";
import { Flags } from "@oclif/core";
import type { ConnectOptions, TlsOptions } from "../../client/index.ts";
import { noteBytesMax, noteProblemOf } from "../../lib/api/stamp.ts";
import { TIMER_MS_MAX } from "../../lib/clock.ts";
import { withoutClusterVariables } from "../../lib/cluster-variables.ts";
import { UsageError } from "../../lib/errors.ts";
import { lookUpHost } from "../../lib/host-lookup.ts";
import { type Environment, parseDuration } from "../../lib/settings.ts";
import { isContextName } from "./contexts/context.ts";
import {
  type ClusterFlags,
  type ClusterSettings,
  loadContexts,
  resolveCluster,
} from "./contexts/selection.ts";
import { defaultEndpoint } from "./errors/error-report.ts";
import { clientPemFlags, readCaFile, readPair } from "./input/pem-files.ts";
import { passwordIn } from "./input/stdin.ts";
import { localAuthor } from "./local-author.ts";
import { type OutputFormat, outputFormats } from "./output/output.ts";
import { setCurrentCluster } from "./terminal/cluster-label.ts";

const helpGroup = "GLOBAL";

/** Output flags, accepted by every command. */
export const outputFlags = {
  output: Flags.option({
    char: "o",
    charAliases: ["w"],
    aliases: ["write-out"],
    options: outputFormats,
    description:
      "Output format. Default: table on a terminal, otherwise simple. Env: METASTORE_OUTPUT, ETCDCTL_WRITE_OUT.",
    helpGroup,
  })(),
  json: Flags.boolean({ description: "Same as --output json.", helpGroup }),
  "no-color": Flags.boolean({ description: "Disable colored output. Env: NO_COLOR.", helpGroup }),
  quiet: Flags.boolean({
    char: "q",
    description: "Do not print informational messages to stderr.",
    helpGroup,
  }),
};

/** Flags that tell a CLI command which cluster to connect to, and with what timeout and credentials. */
export const connectionFlags = {
  context: Flags.string({
    char: "C",
    description: "Use the settings of this context instead of the current one. Env: METASTORE_CONTEXT.",
    helpValue: "<context>",
    helpGroup,
  }),
  config: Flags.string({
    description:
      "File that stores the contexts. Default: $XDG_CONFIG_HOME/metastore/config.yaml or ~/.config/metastore/config.yaml. Env: METASTORE_CONFIG.",
    helpValue: "<file>",
    helpGroup,
  }),
  "force-write": Flags.boolean({ description: "Allow changes even if the context is read-only.", helpGroup }),
  endpoints: Flags.string({
    multiple: true,
    multipleNonGreedy: true,
    description:
      "Comma-separated server addresses. A port alone is on 127.0.0.1. Default: 127.0.0.1:2379. Env: METASTORE_ENDPOINTS, ETCDCTL_ENDPOINTS.",
    helpValue: "<host:port,...>",
    helpGroup,
  }),
  timeout: Flags.string({
    description:
      "Time to wait for the cluster, including name resolution and connecting, such as 500ms, 5s or 1m. Default: 5s. Env: METASTORE_TIMEOUT, ETCDCTL_COMMAND_TIMEOUT.",
    helpValue: "<duration>",
    helpGroup,
    aliases: ["command-timeout"],
  }),
  cacert: Flags.string({
    description:
      "PEM file with the CA certificates used to verify the servers. Env: METASTORE_CACERT, ETCDCTL_CACERT.",
    helpValue: "<file>",
    helpGroup,
  }),
  cert: Flags.string({
    description: "PEM file with the client certificate. Env: METASTORE_CERT, ETCDCTL_CERT.",
    helpValue: "<file>",
    helpGroup,
  }),
  key: Flags.string({
    description: "PEM file with the client's private key. Env: METASTORE_KEY, ETCDCTL_KEY.",
    helpValue: "<file>",
    helpGroup,
  }),
  "insecure-skip-tls-verify": Flags.boolean({
    allowNo: true,
    description:
      "Do not verify the server's certificate (for testing only). Env: METASTORE_INSECURE_SKIP_TLS_VERIFY, ETCDCTL_INSECURE_SKIP_TLS_VERIFY.",
    helpGroup,
  }),
  user: Flags.string({
    description:
      "User to authenticate as: name or name:password. With --password-file, a colon is part of the name. Env: METASTORE_USER, ETCDCTL_USER.",
    helpValue: "<name>",
    helpGroup,
  }),
  "password-file": Flags.string({
    description:
      "Read the user's password from this file (- for stdin). The password can also be set in METASTORE_PASSWORD or ETCDCTL_PASSWORD.",
    helpValue: "<file>",
    helpGroup,
  }),
};

/** The flag `-m` of every command that writes keys. Declare it as `message: noteFlag`. */
export const noteFlag = Flags.string({
  char: "m",
  description: `Note with the reason for the change, which log and blame show. At most ${noteBytesMax} bytes. etcd ignores it.`,
  helpValue: "<note>",
  // `batch` passes its note to its commands in this variable.
  env: "METASTORE_NOTE",
  parse: async (note) => {
    const problem = noteProblemOf(note);
    if (problem !== undefined) throw new UsageError(problem, "pass a short reason or a ticket number to -m");
    return note;
  },
});

/** The flag of every command that reads past changes. Declare it as `changes: changesFlag`. */
export const changesFlag = Flags.string({
  description:
    'Read old changes from this directory, in which "metastore record" keeps those of an etcd cluster. Default: the directory of the context.',
  helpValue: "<dir>",
});

export interface OutputFlagValues {
  readonly output?: OutputFormat | undefined;
  readonly json: boolean;
  readonly "no-color": boolean;
  readonly quiet: boolean;
}

export interface ConnectionFlagValues extends ClusterFlags {
  readonly "force-write"?: boolean | undefined;
  /** The name of the user, once `resolveCluster` has decided whether a colon in `user` starts a password. */
  readonly userName?: string | undefined;
  /** The value of {@link noteFlag}, if the command has it. */
  readonly message?: string | undefined;
}

type ReadInput = (path: string) => Promise<Buffer>;
/** The options of the CLI's clients. The TLS settings are never a function, so other connections can use them too. */
export type CliConnectOptions = Omit<ConnectOptions, "tls"> & { readonly tls?: TlsOptions };
type TimedConnectOptions = CliConnectOptions & { readonly timeoutMs: number };

/**
 * Builds the options for `connect()` from the result of `resolveCluster`, whose files it reads.
 * A missing password is requested from the user if there is a terminal. Later prompts name this cluster.
 *
 * @param unattended - If given, the user is never prompted, and the signal stops the password command.
 * @throws UsageError if a value is invalid or a file cannot be read.
 */
export async function toConnectOptions(
  flags: ConnectionFlagValues,
  variables: Environment,
  readInput: ReadInput,
  unattended?: AbortSignal,
): Promise<TimedConnectOptions> {
  return connectOptionsOf(await resolveCluster(flags, variables), flags, readInput, unattended);
}

/**
 * Lets a server keep sending while the CLI is busy, or for a whole round trip. With HTTP/2's default of 64 KiB, the next page of a
 * range would not arrive while one is printed, and etcd would treat the watch of a recorder as slow during each save.
 */
const RECEIVE_WINDOW_BYTES = 4 * 1024 * 1024;

/** The result of {@link localAuthor}. Looking up the user for each line of a batch would be slow. */
let author: string | undefined;

/** Like {@link toConnectOptions}, for a caller that has resolved the flags. */
export async function connectOptionsOf(
  cluster: ClusterSettings,
  flags: ConnectionFlagValues,
  readInput: ReadInput,
  unattended?: AbortSignal,
): Promise<TimedConnectOptions> {
  const { endpoints = defaultEndpoint, timeout = "5s", namespace, readOnly } = cluster;
  // Clamp the timeout to the longest delay that Node's timers support, so that callers can use it directly.
  const timeoutMs = Math.min(parseDuration(timeout), TIMER_MS_MAX);
  if (timeoutMs === 0)
    throw new UsageError("--timeout must be greater than zero", "use a duration such as 5s");
  const tls = await toTlsOptions(cluster);
  setCurrentCluster({ name: cluster.name ?? endpoints, color: cluster.color });
  const user = await toUser(flags, cluster, readInput, unattended);
  author ??= localAuthor();
  return {
    endpoints,
    timeoutMs,
    // A tunnel can take seconds to open. If one endpoint is silent, the client soon tries the others in parallel.
    connectTimeoutMs: timeoutMs,
    lookUpHost,
    // A user or script is waiting, so fail quickly if no server responds.
    maxRetryRounds: 1,
    receiveWindowBytes: RECEIVE_WINDOW_BYTES,
    author,
    ...(tls === undefined ? {} : { tls }),
    ...(user === undefined ? {} : { user }),
    ...(flags.message === undefined ? {} : { note: flags.message }),
    ...(namespace === undefined ? {} : { namespace }),
    ...(readOnly && !flags["force-write"] ? { readOnly: true } : {}),
  };
}

/**
 * Builds the options for `connect()` for one side of a command that connects to two clusters, such as
 * `mirror`. `cluster` is either the name of a context (saved connection settings), which supplies the TLS
 * settings and credentials, or a comma-separated list of endpoints, for which flags and environment variables
 * supply them.
 *
 * @throws UsageError if `cluster` is a single word that names no context. A host name needs a port or a dot.
 */
export async function toConnectOptionsFor(
  cluster: string,
  flags: ConnectionFlagValues,
  environment: Environment,
  readInput: ReadInput,
  unattended?: AbortSignal,
): Promise<TimedConnectOptions> {
  const own = await flagsForCluster(cluster, flags, environment);
  const variables = own.context === null ? environment : withoutClusterVariables(environment);
  return toConnectOptions(own, variables, readInput, unattended);
}

/**
 * Returns the connection flags for `cluster`, which is the name of a context (saved connection settings) or a
 * list of endpoints.
 */
export async function flagsForCluster(
  cluster: string,
  flags: ConnectionFlagValues,
  environment: Environment,
): Promise<ConnectionFlagValues> {
  const { config, timeout, "force-write": isForced, message } = flags;
  const isContext =
    isContextName(cluster) &&
    (!/\.|^\d+$/.test(cluster) || (await loadContexts(config, environment)).contexts.has(cluster));
  return isContext
    ? { config, timeout, "force-write": isForced, message, context: cluster }
    : { ...flags, context: null, endpoints: [cluster] };
}

/**
 * Reads the TLS files of a cluster.
 * @throws UsageError if a file is unusable.
 */
export async function toTlsOptions({ tls: files }: ClusterSettings): Promise<TlsOptions | undefined> {
  if (files === undefined) return undefined;
  const { ca, cert, key, insecureSkipVerify = false } = files;
  const namesOf = (isOfContext: boolean) => (isOfContext ? contextPemFields : clientPemFlags);
  const read = async (): Promise<TlsOptions> => ({
    insecureSkipVerify,
    ...(ca === undefined ? {} : { ca: await readCaFile(ca, namesOf(files.isCaOfContext)) }),
    ...(cert === undefined || key === undefined
      ? {}
      : await readPair(cert, key, namesOf(files.isCertOfContext))),
  });
  const tls = await read();
  // A pipe can be read only once.
  if ([ca, cert, key].every((path) => path === undefined || statSync(path).isFile()))
    tlsReaders.set(tls, rereader(tls, read));
  return tls;
}

/** Returns a function that gives `first` at its first call, and then the latest valid result of `read`. */
function rereader(first: TlsOptions, read: () => Promise<TlsOptions>): () => Promise<TlsOptions> {
  let latest: TlsOptions | undefined;
  return async () => {
    const previous = latest;
    latest = previous === undefined ? first : await read().catch(() => previous);
    return latest;
  };
}

/** For the results of {@link toTlsOptions}, a function that reads the same files again. */
const tlsReaders = new WeakMap<TlsOptions, () => Promise<TlsOptions>>();

/**
 * Returns options with which a client reads the TLS files again for each connection, so that a command can run for
 * longer than its certificates are valid. While the files are invalid, the client keeps the previous contents.
 */
export function withTlsRenewal(options: ConnectOptions): ConnectOptions {
  const { tls } = options;
  if (typeof tls !== "object") return options;
  const read = tlsReaders.get(tls);
  if (read === undefined) return options;
  return { ...options, tls: read };
}

const contextPemFields = { ca: "tls.ca", cert: "tls.cert", key: "tls.key" };

async function toUser(
  flags: ConnectionFlagValues,
  { user, passwordCommand, ignored }: ClusterSettings,
  readInput: ReadInput,
  unattended: AbortSignal | undefined,
): Promise<{ name: string; password: string } | undefined> {
  const file = flags["password-file"];
  if (user === undefined) {
    if (file === undefined) return undefined;
    throw new UsageError("--password-file requires --user", "add --user NAME");
  }
  const { name, password } = user;
  if (file !== undefined) return { name, password: passwordIn(await readInput(file), file) };
  if (password !== undefined) return { name, password };
  const { promptForPassword, runPasswordCommand } = await import("./contexts/password.ts");
  if (passwordCommand !== undefined)
    return { name, password: await runPasswordCommand(passwordCommand, unattended) };
  const typed = unattended === undefined ? await promptForPassword(name) : undefined;
  if (typed !== undefined) return { name, password: typed };
  throw new UsageError(
    `no password for user ${JSON.stringify(name)}`,
    ignored.length === 0
      ? "use --password-file or set METASTORE_PASSWORD"
      : `use --password-file; ${ignoredText(ignored)}`,
  );
}

/** Explains, as part of a hint, why the credentials in these variables were not sent. */
export function ignoredText(variables: readonly string[]): string {
  return `the credentials in ${variables.join(" and ")} were not used, because they were set for other servers; if they are valid here, pass them as flags`;
}

/**
 * Returns the output format that the arguments and environment select, without running the parser, so that
 * parser errors can be printed in that format too. An unknown format falls back to the default.
 */
export function formatOf(
  argv: readonly string[],
  isTerminal: boolean,
  environment: Environment,
): OutputFormat {
  const end = argv.indexOf("--");
  const flags = end < 0 ? argv : argv.slice(0, end);
  let format: string | undefined;
  flags.forEach((flag, index) => {
    const match = /^(?:-[ow]=?|--(?:output|write-out)=)(.+)$/.exec(flag);
    const isSeparate = /^(?:-[ow]|--(?:output|write-out))$/.test(flag);
    const value = flag === "--json" ? "json" : (match?.[1] ?? (isSeparate ? flags[index + 1] : undefined));
    // In `archive restore`, --output names a file.
    format = outputFormats.find((each) => each === value) ?? format;
  });
  return defaultFormat(format, isTerminal, environment);
}

export function defaultFormat(
  flag: string | undefined,
  isTerminal: boolean,
  environment: Environment,
): OutputFormat {
  const contentType = environment["METASTORE_CONTENT_TYPE"]?.toLowerCase() === "json" ? "json" : undefined;
  const wanted = flag ?? (environment["METASTORE_OUTPUT"] || contentType || environment["ETCDCTL_WRITE_OUT"]);
  const known = outputFormats.find((format) => format === wanted);
  return known ?? (isTerminal ? "table" : "simple");
}
