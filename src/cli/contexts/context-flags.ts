/** Defines the flags of `context add`, and builds a context from them. */

import { resolve } from "node:path";
import { Flags, type Interfaces } from "@oclif/core";
import { parseEndpoints } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { type Environment, environmentSetting } from "../../lib/settings.ts";
import { skipVerifyVariable, toTlsOptions } from "../flags.ts";
import { type Context, contextColors, contextProblem } from "./context.ts";

const file = (description: string) => Flags.string({ description, helpValue: "<file>" });

export const contextFlags = {
  endpoints: Flags.string({
    multiple: true,
    multipleNonGreedy: true,
    description: "Comma-separated server addresses.",
    helpValue: "<host:port,...>",
  }),
  cacert: file("PEM file with the CA certificates used to verify the servers."),
  cert: file("PEM file with the client certificate."),
  key: file("PEM file with the client's private key."),
  "insecure-skip-tls-verify": Flags.boolean({
    description: "Do not verify the server's certificate (for testing only).",
  }),
  user: Flags.string({
    description: "User to authenticate as. The password is never stored.",
    helpValue: "<name>",
  }),
  "password-command": Flags.string({
    description: "Shell command that prints the user's password on its first line.",
    helpValue: "<command>",
  }),
  namespace: Flags.string({
    description: "Prefix that is added to every key in requests and removed from every key in results.",
    helpValue: "<text>",
  }),
  "read-only": Flags.boolean({ description: "Reject every change unless the command has --force-write." }),
  timeout: Flags.string({
    description: "Request timeout, such as 500ms, 5s or 1m.",
    helpValue: "<duration>",
  }),
  color: Flags.option({ options: contextColors, description: "Color of the context in `context list`." })(),
  "from-etcdctl-env": Flags.boolean({
    description:
      "Take the settings that no flag specifies from the METASTORE_* and ETCDCTL_* environment variables. The password is never stored.",
  }),
};

/**
 * Returns the context that the flags describe, with absolute paths.
 * @throws UsageError if the endpoints are missing, or if the name, a setting or a PEM file is invalid.
 */
export async function toContext(
  name: string,
  flags: Interfaces.InferredFlags<typeof contextFlags>,
  variables: Environment,
): Promise<Context> {
  const environment = flags["from-etcdctl-env"] ? variables : {};
  const path = (flag: "cacert" | "cert" | "key"): string | undefined => {
    const given = flags[flag] ?? environmentSetting(environment, flag.toUpperCase());
    return given && resolve(given);
  };
  const endpoints = flags.endpoints?.join(",") ?? environmentSetting(environment, "ENDPOINTS");
  if (endpoints === undefined) throw new UsageError("a context needs endpoints", "add --endpoints HOST:PORT");
  parseEndpoints(endpoints);
  const insecureSkipVerify =
    flags["insecure-skip-tls-verify"] || skipVerifyVariable(environment) || undefined;
  const tls = { ca: path("cacert"), cert: path("cert"), key: path("key"), insecureSkipVerify };
  const hasTls = (await toTlsOptions(flags, { environment, context: {} })) !== undefined;
  const context = {
    endpoints: endpoints.split(",").flatMap((each) => each.trim() || []),
    tls: hasTls ? tls : undefined,
    user: flags.user ?? environmentSetting(environment, "USER")?.split(":")[0],
    passwordCommand: flags["password-command"],
    namespace: flags.namespace,
    readOnly: flags["read-only"] || undefined,
    timeout: flags.timeout ?? environmentSetting(environment, "TIMEOUT", "COMMAND_TIMEOUT"),
    color: flags.color,
  };
  const problem = contextProblem(name, context);
  if (problem !== undefined)
    throw new UsageError(`invalid context: ${problem}`, "metastore context add --help");
  return context;
}
