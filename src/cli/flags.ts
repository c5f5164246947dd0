import { Flags } from "@oclif/core";
import type { ConnectOptions, TlsOptions } from "../client/index.ts";
import { TIMER_MS_MAX } from "../lib/clock.ts";
import { UsageError } from "../lib/errors.ts";
import { parseBoolean } from "./dispatch/boolean-flags.ts";
import { parseDuration } from "./input/duration.ts";
import { readAuthorities, readPair } from "./input/pem-files.ts";
import { type OutputFormat, outputFormats } from "./output/output.ts";

const helpGroup = "GLOBAL";

/** Flags of every command. */
export const outputFlags = {
  output: Flags.option({
    char: "o",
    charAliases: ["w"],
    aliases: ["write-out"],
    options: outputFormats,
    description:
      "How to print: table on a terminal and simple in a pipe unless set (METASTORE_OUTPUT, ETCDCTL_WRITE_OUT)",
    helpGroup,
  })(),
  json: Flags.boolean({ description: "Same as --output json", helpGroup }),
  "no-color": Flags.boolean({ description: "Plain text, as with NO_COLOR", helpGroup }),
  quiet: Flags.boolean({ char: "q", description: "No remarks on stderr", helpGroup }),
};

/** Flags of every command that talks to a server. */
export const connectionFlags = {
  endpoints: Flags.string({
    multiple: true,
    multipleNonGreedy: true,
    description:
      "Servers as host:port, separated by commas; 127.0.0.1:2379 unless set (METASTORE_ENDPOINTS, ETCDCTL_ENDPOINTS)",
    helpValue: "<host:port,...>",
    helpGroup,
  }),
  timeout: Flags.string({
    description:
      "Longest wait for an answer, such as 500ms, 5s or 1m; 5s unless set (METASTORE_TIMEOUT, ETCDCTL_COMMAND_TIMEOUT)",
    helpValue: "<duration>",
    helpGroup,
    aliases: ["command-timeout"],
  }),
  cacert: Flags.string({
    description: "PEM file of the authorities to trust (METASTORE_CACERT, ETCDCTL_CACERT)",
    helpValue: "<file>",
    helpGroup,
  }),
  cert: Flags.string({
    description: "PEM file of the client's certificate (METASTORE_CERT, ETCDCTL_CERT)",
    helpValue: "<file>",
    helpGroup,
  }),
  key: Flags.string({
    description: "PEM file of the client's key (METASTORE_KEY, ETCDCTL_KEY)",
    helpValue: "<file>",
    helpGroup,
  }),
  "insecure-skip-tls-verify": Flags.boolean({
    description:
      "Accept any server certificate; for tests only (METASTORE_INSECURE_SKIP_TLS_VERIFY, ETCDCTL_INSECURE_SKIP_TLS_VERIFY)",
    helpGroup,
  }),
  user: Flags.string({
    description: "User name, or name:password (METASTORE_USER, ETCDCTL_USER)",
    helpValue: "<name>",
    helpGroup,
  }),
  "password-file": Flags.string({
    description: "File with the user's password; - is stdin (METASTORE_PASSWORD, ETCDCTL_PASSWORD)",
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

type Environment = Readonly<Record<string, string | undefined>>;

/** Flag, then METASTORE_<NAME>, then ETCDCTL_ with etcdctl's name of the flag; an empty variable counts as unset. */
function setting(
  flag: string | undefined,
  name: string,
  environment: Environment,
  etcdctlName = name,
): string | undefined {
  return flag ?? (environment[`METASTORE_${name}`] || environment[`ETCDCTL_${etcdctlName}`] || undefined);
}

/**
 * The words that switch on what the environment says of it: before the others, since the last one counts.
 *
 * @throws UsageError for a value that is none of a switch
 */
export function switchesOf(environment: Environment): string[] {
  const value = setting(undefined, "INSECURE_SKIP_TLS_VERIFY", environment);
  const isOn = value === undefined ? false : parseBoolean(value);
  if (isOn !== undefined) return isOn ? ["--insecure-skip-tls-verify"] : [];
  throw new UsageError(
    `the environment's INSECURE_SKIP_TLS_VERIFY is neither true nor false: ${JSON.stringify(value)}`,
    "look at METASTORE_INSECURE_SKIP_TLS_VERIFY, and at the same of ETCDCTL_",
  );
}

/**
 * What connect() needs, from flags and environment.
 *
 * @throws UsageError when a duration is malformed or a file cannot be read
 */
export async function toConnectOptions(
  flags: ConnectionFlagValues,
  environment: Environment,
  readInput: (path: string) => Promise<Buffer>,
): Promise<ConnectOptions & { readonly timeoutMs: number }> {
  const timeout = setting(flags.timeout, "TIMEOUT", environment, "COMMAND_TIMEOUT") ?? "5s";
  // Whoever sets a timer by it need not think of the longest one.
  const timeoutMs = Math.min(parseDuration(timeout), TIMER_MS_MAX);
  if (timeoutMs === 0) throw new UsageError("--timeout is zero", "give it some time, such as 5s");
  const tls = await toTlsOptions(flags, environment);
  const user = await toUser(flags, environment, readInput);
  return {
    endpoints: setting(flags.endpoints?.join(","), "ENDPOINTS", environment) ?? "127.0.0.1:2379",
    timeoutMs,
    connectTimeoutMs: Math.min(timeoutMs, 2_000),
    // A person or a script waits for this command: say at once that nothing answers.
    retryRoundsMax: 1,
    ...(tls === undefined ? {} : { tls }),
    ...(user === undefined ? {} : { user }),
  };
}

async function toTlsOptions(
  flags: ConnectionFlagValues,
  environment: Environment,
): Promise<TlsOptions | undefined> {
  const ca = setting(flags.cacert, "CACERT", environment);
  const cert = setting(flags.cert, "CERT", environment);
  const key = setting(flags.key, "KEY", environment);
  const insecureSkipVerify = flags["insecure-skip-tls-verify"];
  if ((cert === undefined) !== (key === undefined)) {
    throw new UsageError("--cert and --key belong together", "give both, or neither");
  }
  if (ca === undefined && cert === undefined && !insecureSkipVerify) return undefined;
  return {
    insecureSkipVerify,
    ...(ca === undefined ? {} : { ca: await readAuthorities(ca) }),
    ...(cert === undefined || key === undefined ? {} : await readPair(cert, key)),
  };
}

async function toUser(
  flags: ConnectionFlagValues,
  environment: Environment,
  readInput: (path: string) => Promise<Buffer>,
): Promise<{ name: string; password: string } | undefined> {
  const user = setting(flags.user, "USER", environment);
  const file = flags["password-file"];
  if (user === undefined) {
    if (file === undefined) return undefined;
    throw new UsageError("--password-file names no user", "add --user NAME");
  }
  const [, name = "", inName] = /^([^:]*)(?::(.*))?$/s.exec(user)!;
  if (file !== undefined) {
    if (flags.user !== undefined && inName !== undefined) {
      throw new UsageError(
        `more than one password for ${JSON.stringify(name)}`,
        "give --password-file, or --user name:password",
      );
    }
    return { name, password: (await readInput(file)).toString("utf8").replace(/\r?\n$/, "") };
  }
  const password = inName ?? setting(undefined, "PASSWORD", environment);
  if (password === undefined) {
    throw new UsageError(
      `no password for user ${JSON.stringify(user)}`,
      "give --password-file or METASTORE_PASSWORD",
    );
  }
  return { name, password };
}

/**
 * The format that argv and environment ask for, found without parsing: errors of the parser itself need it.
 *
 * @throws nothing; what it does not know is the default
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
