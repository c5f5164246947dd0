/** Implements `metastore run`, which runs a command with the keys under some prefixes as its environment. */

import { Flags } from "@oclif/core";
import { childEnvironment, withoutPasswords } from "../cli/framework/contexts/forwarding.ts";
import { ConnectedCommand, keyArgument, writeTerminalInBackground } from "../cli/framework/index.ts";
import { assertEndsWithSlash } from "../cli/framework/key-variables.ts";
import {
  assertStartable,
  EnvironmentFollower,
  exitLike,
  readVariables,
  Supervisor,
  splitCommand,
} from "../cli/scripting/index.ts";
import { UsageError } from "../lib/errors.ts";
import type { Environment } from "../lib/settings.ts";
import { commandText } from "../lib/text/command-text.ts";

export default class Run extends ConnectedCommand {
  static override summary = "Run a command with keys as its environment variables.";
  static override usage = "run PREFIX... [--restart] -- COMMAND [ARG...]";
  static override description =
    `Reads all prefixes at one revision. Under app/, the key app/db/host becomes DB_HOST: letters become upper case, and punctuation becomes an underscore. A later prefix overrides an earlier one, and keys override inherited variables. Keys with a lease are left out. Values are never evaluated or printed. Whoever may write a prefix controls the process.

Nothing is started if a prefix is empty (exit code 3), or if a key cannot be a variable (exit code 1). That is so if two keys of one prefix get one name, if a name starts with a digit or is not ASCII, or if a value has a NUL byte, is not UTF-8 or exceeds 128 KiB. A key may not set PATH, LD_*, DYLD_*, BASH_ENV, NODE_OPTIONS or METASTORE_*.

COMMAND is run directly, not by a shell, and without the CLI's passwords in its environment. Signals are passed on to it, and its exit code becomes the exit code of this command: 126 if it cannot be started, and 127 if it is not found. It is terminated if this process is killed.

With --restart, a change takes effect once no other has followed for 1s, and after 10s at the latest. All processes of COMMAND receive SIGTERM, and SIGKILL 5s later. The next copy starts when they have exited. While the cluster is unavailable, a prefix is empty or a key is invalid, COMMAND keeps running. If it exits by itself, so does this command, after terminating what it has left running.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> app/ -- ./migrate.sh",
    "<%= config.bin %> <%= command.id %> defaults/ prod/app/ --restart -- node server.js",
    "<%= config.bin %> <%= command.id %> app/ -- sh -c 'psql -h \"$DB_HOST\"'",
  ];
  static override args = {
    prefixes: keyArgument({
      required: true,
      multiple: true,
      description: "Start of the keys. It must end with a slash.",
    }),
  };
  static override flags = {
    restart: Flags.boolean({ description: "Restart COMMAND when its variables change." }),
  };

  protected override async execute(): Promise<void> {
    const { own, command } = splitCommand(this.argv, Run);
    if (command === undefined)
      throw new UsageError(
        "no command to run",
        `name it after --, as in ${commandText("run", "app/")} -- ./server`,
      );
    const { args, flags } = await this.parse(Run, own);
    const { prefixes } = args;
    for (const prefix of prefixes) assertEndsWithSlash(prefix);
    const out = this.outputFor(flags);
    const connected = await this.connect(flags);
    const inherited = withoutPasswords(await childEnvironment(flags, process.env));
    const readEnvironment = async (): Promise<Environment> => ({
      ...inherited,
      ...(await readVariables(connected, prefixes)),
    });
    const first = await readEnvironment();

    this.handlesSignals = true;
    writeTerminalInBackground();
    using supervisor = new Supervisor(command, out);
    if (!flags.restart) {
      const exit = supervisor.start(first);
      connected.client.destroy();
      return exitLike(await exit);
    }
    const read = async (): Promise<Environment> => {
      const environment = await readEnvironment();
      assertStartable(command, environment);
      return environment;
    };
    using follower = new EnvironmentFollower({ connected, prefixes, read, out }, first);
    exitLike(await supervisor.keepCurrent(follower));
  }
}
