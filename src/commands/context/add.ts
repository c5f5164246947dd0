/** Implements `metastore context add`, which saves connection settings under a name. */

import { resolve } from "node:path";
import { Args, Flags, type Interfaces } from "@oclif/core";
import { type Context, contextColors, contextProblem } from "../../cli/framework/contexts/context.ts";
import { configFlags, configPath, contextRecord, updateConfig } from "../../cli/framework/contexts/index.ts";
import { resolveCluster } from "../../cli/framework/contexts/selection.ts";
import { toTlsOptions } from "../../cli/framework/flags.ts";
import { BaseCommand } from "../../cli/framework/index.ts";
import { parseEndpoints } from "../../client/index.ts";
import { UsageError } from "../../lib/errors.ts";
import type { Environment } from "../../lib/settings.ts";
import { parseUser } from "../../lib/settings.ts";
import { commandText } from "../../lib/text/command-text.ts";

const file = (description: string) => Flags.string({ description, helpValue: "<file>" });

const contextFlags = {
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
  archive: Flags.string({
    description:
      "The cluster's archive: a directory or s3://BUCKET/PATH. doctor checks it, and export reads earlier states from it.",
    helpValue: "<url>",
  }),
  identity: Flags.string({
    description: "File with the secret key of the archive. Only its path is stored.",
    helpValue: "<file>",
    dependsOn: ["archive"],
  }),
  changes: Flags.string({
    description:
      'Directory in which "metastore record" keeps the changes of the cluster. Default for --changes.',
    helpValue: "<dir>",
  }),
  namespace: Flags.string({
    description: "Prefix that is added to every key in requests and removed from every key in results.",
    helpValue: "<text>",
  }),
  "read-only": Flags.boolean({ description: "Reject every change unless the command has --force-write." }),
  timeout: Flags.string({
    description: "Default for --timeout, such as 500ms, 5s or 1m.",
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
async function toContext(
  name: string,
  flags: Interfaces.InferredFlags<typeof contextFlags>,
  variables: Environment,
): Promise<Context> {
  const cluster = await resolveCluster(
    { ...flags, context: null, identity: flags.identity === undefined ? undefined : [flags.identity] },
    flags["from-etcdctl-env"] ? variables : {},
  );
  const { endpoints, tls } = cluster;
  if (endpoints === undefined) throw new UsageError("a context needs endpoints", "add --endpoints HOST:PORT");
  parseEndpoints(endpoints);
  await toTlsOptions(cluster);
  if (parseUser(flags.user ?? "", flags["password-command"] !== undefined).password !== undefined)
    throw new UsageError(
      "--user must be a user name without a password, because a context stores none",
      "if the colon is part of the name, add --password-command",
    );
  const absolute = (path: string | undefined) => path && resolve(path);
  const [archive, identity] = [cluster.archive?.url, cluster.archive?.identity[0]];
  if (archive !== undefined) {
    const { identitiesOf, parseLocation } = await import("../../cli/archive/store/index.ts");
    parseLocation(archive);
    await identitiesOf({ identity: identity === undefined ? [] : [identity] });
  }
  const context = {
    endpoints: endpoints.split(","),
    tls: tls && {
      ca: absolute(tls.ca),
      cert: absolute(tls.cert),
      key: absolute(tls.key),
      insecureSkipVerify: tls.insecureSkipVerify || undefined,
    },
    user: flags.user ?? cluster.user?.name,
    passwordCommand: flags["password-command"],
    archive:
      archive === undefined
        ? undefined
        : {
            url: archive.includes("://") ? archive : resolve(archive),
            identity: absolute(identity),
          },
    changes: absolute(flags.changes),
    namespace: flags.namespace,
    readOnly: flags["read-only"] || undefined,
    timeout: cluster.timeout,
    color: flags.color,
  };
  const problem = contextProblem(name, context);
  if (problem !== undefined)
    throw new UsageError(`invalid context: ${problem}`, commandText("context add", ["--help"]));
  return context;
}

export default class ContextAdd extends BaseCommand {
  static override summary = "Save a cluster's connection settings under a name.";
  static override description =
    `Use the context for one command with --context NAME, or for all commands with \`context use NAME\`. Flags override the settings of a context. METASTORE_* variables do so only for the context that commands use by default. A context's user, password and client certificate are never sent to servers from --endpoints or METASTORE_ENDPOINTS.

If the context has a user but no password command, commands ask for the password on a terminal.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> dev --endpoints 127.0.0.1:2379 --use",
    '<%= config.bin %> <%= command.id %> prod --endpoints n1:2379,n2:2379 --cacert ca.pem --user ops --password-command "pass show prod" --read-only',
    "<%= config.bin %> <%= command.id %> prod --endpoints n1:2379 --archive s3://bucket/prod --identity key.txt",
    "<%= config.bin %> <%= command.id %> old --from-etcdctl-env",
  ];
  static override args = {
    name: Args.string({ required: true, ignoreStdin: true, description: "Name of the new context." }),
  };
  static override flags = {
    ...contextFlags,
    ...configFlags,
    use: Flags.boolean({ description: "Also make the new context the one that commands use by default." }),
    replace: Flags.boolean({ description: "Replace all settings of an existing context with this name." }),
  };

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(ContextAdd);
    const out = this.outputFor(flags);
    const { name } = args;
    const context = await toContext(name, flags, process.env);
    const path = configPath(flags);
    let isCurrent = false;
    await updateConfig(path, (document, { contexts, current }) => {
      if (contexts.has(name) && !flags.replace)
        throw new UsageError(
          `the context ${JSON.stringify(name)} already exists`,
          "add --replace to overwrite it",
        );
      if (flags.use) document.set("current", name);
      if (contexts.size === 0) document.set("contexts", document.createNode({}));
      document.setIn(["contexts", name], document.createNode(context));
      isCurrent = flags.use || current === name;
    });
    if (out.isJson) return out.json(contextRecord(name, context, isCurrent));
    await out.line(`Context ${name} saved in ${path}`);
    if (!isCurrent) out.remark(`Make it the default with: ${commandText("context use", name)}`);
  }
}
