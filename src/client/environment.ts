/** Reads the client's connection settings from the environment variables that the CLI also uses. */

import { readFileSync } from "node:fs";
import { UsageError } from "../lib/errors.ts";
import { type Environment, environmentSetting, parseBoolean, parseDuration } from "../lib/settings.ts";
import type { ConnectOptions, TlsOptions, User } from "./options.ts";

/**
 * Uses environment variables for the options that the application has omitted. If the application gives
 * `endpoints`, the environment is ignored, so that credentials for one cluster are not sent to another.
 *
 * @throws UsageError if a variable is invalid or names a file that cannot be read.
 */
export function withEnvironment(options: ConnectOptions, environment: Environment): ConnectOptions {
  if (options.endpoints !== undefined) return options;
  const tls = options.tls ?? tlsFrom(environment);
  const user = options.user ?? userFrom(environment);
  const timeoutMs = options.timeoutMs ?? timeoutFrom(environment);
  return {
    ...options,
    endpoints: environmentSetting(environment, "ENDPOINTS") ?? "127.0.0.1:2379",
    ...(tls && { tls }),
    ...(user && { user }),
    ...(timeoutMs && { timeoutMs }),
  };
}

function timeoutFrom(environment: Environment): number | undefined {
  const text = environmentSetting(environment, "TIMEOUT", "COMMAND_TIMEOUT");
  if (text === undefined) return undefined;
  try {
    const timeoutMs = parseDuration(text);
    if (timeoutMs > 0) return timeoutMs;
  } catch {
    // The error below names the variables.
  }
  const message = `invalid METASTORE_TIMEOUT or ETCDCTL_COMMAND_TIMEOUT: ${JSON.stringify(text)}`;
  throw new UsageError(message, "use a positive duration such as 5s");
}

function tlsFrom(environment: Environment): TlsOptions | undefined {
  const ca = fileFrom(environment, "CACERT");
  const cert = fileFrom(environment, "CERT");
  const key = fileFrom(environment, "KEY");
  const skipText = environmentSetting(environment, "INSECURE_SKIP_TLS_VERIFY") ?? "false";
  const insecureSkipVerify = parseBoolean(skipText);
  if (insecureSkipVerify === undefined) {
    const message = `invalid ${variables("INSECURE_SKIP_TLS_VERIFY")}: ${JSON.stringify(skipText)}`;
    throw new UsageError(message, "use true or false");
  }
  if (!ca && !cert && !key && !insecureSkipVerify) return undefined;
  return { insecureSkipVerify, ...(ca && { ca }), ...(cert && { cert }), ...(key && { key }) };
}

function fileFrom(environment: Environment, name: string): Buffer | undefined {
  const path = environmentSetting(environment, name);
  try {
    return path === undefined ? undefined : readFileSync(path);
  } catch (error) {
    // The message omits the path, because the variable may hold a private key by mistake.
    const message = `cannot read the file in ${variables(name)}: ${(error as NodeJS.ErrnoException).code}`;
    throw new UsageError(message, "set the variable to the path of a PEM file, or unset it");
  }
}

function userFrom(environment: Environment): User | undefined {
  const user = environmentSetting(environment, "USER");
  if (user === undefined) return undefined;
  const [, name = "", password = environmentSetting(environment, "PASSWORD")] = /^([^:]*)(?::(.*))?$/s.exec(
    user,
  )!;
  if (password !== undefined) return { name, password };
  const message = `${variables("USER")} names the user ${JSON.stringify(name)}, but no password is set`;
  throw new UsageError(message, "set METASTORE_PASSWORD");
}

function variables(name: string): string {
  return `METASTORE_${name} or ETCDCTL_${name}`;
}
