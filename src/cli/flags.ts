/**
 * Defines the global flags, and resolves them and their environment variables into an output format and
 * client options.
 */

import { Flags } from "@oclif/core";
import type { ConnectOptions, TlsOptions } from "../client/index.ts";
import { TIMER_MS_MAX } from "../lib/clock.ts";
import { UsageError } from "../lib/errors.ts";
import { type Environment, environmentSetting, parseBoolean, parseDuration } from "../lib/settings.ts";
import { readCaFile, readPair } from "./input/pem-files.ts";
import { type OutputFormat, outputFormats } from "./output/output.ts";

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
  endpoints: Flags.string({
    multiple: true,
    multipleNonGreedy: true,
    description:
      "Comma-separated server addresses. Default: 127.0.0.1:2379. Env: METASTORE_ENDPOINTS, ETCDCTL_ENDPOINTS.",
    helpValue: "<host:port,...>",
    helpGroup,
  }),
  timeout: Flags.string({
    description:
      "Request timeout, such as 500ms, 5s or 1m. Default: 5s. Env: METASTORE_TIMEOUT, ETCDCTL_COMMAND_TIMEOUT.",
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
    description:
      "Do not verify the server's certificate (for testing only). Env: METASTORE_INSECURE_SKIP_TLS_VERIFY, ETCDCTL_INSECURE_SKIP_TLS_VERIFY.",
    helpGroup,
  }),
  user: Flags.string({
    description: "User to authenticate as: name or name:password. Env: METASTORE_USER, ETCDCTL_USER.",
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

export interface OutputFlagValues {
  readonly output?: OutputFormat | undefined;
  readonly json: boolean;
  readonly "no-color": boolean;
  readonly quiet: boolean;
}

export interface ConnectionFlagValues {
  readonly endpoints?: readonly string[] | undefined;
  readonly timeout?: string | undefined;
  readonly cacert?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  readonly "insecure-skip-tls-verify": boolean;
  readonly user?: string | undefined;
  readonly "password-file"?: string | undefined;
}

/**
 * Returns the boolean flags that environment variables turn on. Put them before the user's arguments, so that
 * an explicit flag wins.
 * @throws UsageError if a variable is not a boolean.
 */
export function flagsFromEnvironment(environment: Environment): string[] {
  const value = environmentSetting(environment, "INSECURE_SKIP_TLS_VERIFY");
  const isOn = value === undefined ? false : parseBoolean(value);
  if (isOn !== undefined) return isOn ? ["--insecure-skip-tls-verify"] : [];
  throw new UsageError(
    `invalid INSECURE_SKIP_TLS_VERIFY environment variable: ${JSON.stringify(value)}`,
    "set METASTORE_INSECURE_SKIP_TLS_VERIFY or ETCDCTL_INSECURE_SKIP_TLS_VERIFY to true or false",
  );
}

/**
 * Builds the options for `connect()` from the flags and the environment.
 * @throws UsageError if a value is invalid or a file cannot be read.
 */
export async function toConnectOptions(
  flags: ConnectionFlagValues,
  environment: Environment,
  readInput: (path: string) => Promise<Buffer>,
): Promise<ConnectOptions & { readonly timeoutMs: number }> {
  const timeout = flags.timeout ?? environmentSetting(environment, "TIMEOUT", "COMMAND_TIMEOUT") ?? "5s";
  // Clamp the timeout to the longest delay that Node's timers support, so that callers can use it directly.
  const timeoutMs = Math.min(parseDuration(timeout), TIMER_MS_MAX);
  if (timeoutMs === 0)
    throw new UsageError("--timeout must be greater than zero", "use a duration such as 5s");
  const tls = await toTlsOptions(flags, environment);
  const user = await toUser(flags, environment, readInput);
  return {
    endpoints: flags.endpoints?.join(",") ?? environmentSetting(environment, "ENDPOINTS") ?? "127.0.0.1:2379",
    timeoutMs,
    connectTimeoutMs: Math.min(timeoutMs, 2_000),
    // A user or script is waiting, so fail quickly if no server responds.
    retryRoundsMax: 1,
    ...(tls === undefined ? {} : { tls }),
    ...(user === undefined ? {} : { user }),
  };
}

async function toTlsOptions(
  flags: ConnectionFlagValues,
  environment: Environment,
): Promise<TlsOptions | undefined> {
  const ca = flags.cacert ?? environmentSetting(environment, "CACERT");
  const cert = flags.cert ?? environmentSetting(environment, "CERT");
  const key = flags.key ?? environmentSetting(environment, "KEY");
  const insecureSkipVerify = flags["insecure-skip-tls-verify"];
  if ((cert === undefined) !== (key === undefined)) {
    throw new UsageError(
      "--cert and --key must be used together",
      "specify both --cert and --key, or neither",
    );
  }
  if (ca === undefined && cert === undefined && !insecureSkipVerify) return undefined;
  return {
    insecureSkipVerify,
    ...(ca === undefined ? {} : { ca: await readCaFile(ca) }),
    ...(cert === undefined || key === undefined ? {} : await readPair(cert, key)),
  };
}

async function toUser(
  flags: ConnectionFlagValues,
  environment: Environment,
  readInput: (path: string) => Promise<Buffer>,
): Promise<{ name: string; password: string } | undefined> {
  const user = flags.user ?? environmentSetting(environment, "USER");
  const file = flags["password-file"];
  if (user === undefined) {
    if (file === undefined) return undefined;
    throw new UsageError("--password-file requires --user", "add --user NAME");
  }
  const [, name = "", inName] = /^([^:]*)(?::(.*))?$/s.exec(user)!;
  if (file !== undefined) {
    if (flags.user !== undefined && inName !== undefined) {
      throw new UsageError(
        `more than one password for ${JSON.stringify(name)}`,
        "use either --password-file or --user name:password",
      );
    }
    return { name, password: (await readInput(file)).toString("utf8").replace(/\r?\n$/, "") };
  }
  const password = inName ?? environmentSetting(environment, "PASSWORD");
  if (password === undefined) {
    throw new UsageError(
      `no password for user ${JSON.stringify(user)}`,
      "use --password-file or set METASTORE_PASSWORD",
    );
  }
  return { name, password };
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
    if (match) format = match[1];
    else if (/^(?:-[ow]|--(?:output|write-out))$/.test(flag)) format = flags[index + 1];
    else if (flag === "--json") format = "json";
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
