/** Implements `metastore elect`, which campaigns in a leader election or observes it. */

import { Args, Flags } from "@oclif/core";
import { keyArgument, keyText, type Output, toJsonField, toLine } from "../cli/framework/index.ts";
import { HolderCommand, holderFlags, holderHelp, nameText, splitCommand } from "../cli/scripting/index.ts";
import { UsageError } from "../lib/errors.ts";
import { commandText } from "../lib/text/command-text.ts";

export default class Elect extends HolderCommand {
  static override summary = "Run a command as the elected leader, or observe an election.";
  static override usage = [
    "elect NAME VALUE [--ttl <duration>] [--wait <duration>] [-- COMMAND [ARG...]]",
    "elect --listen NAME",
  ];
  static override description =
    `Waits until this candidate is the leader, runs COMMAND and resigns. Without COMMAND, prints a KEY<TAB>VALUE line and leads until it is interrupted. Candidates lead in the order of their arrival, and share their queue with "etcdctl elect".

--listen prints such a line for the current leader and for each later one. A leader that is replaced quickly may be skipped. With -o json or -o jsonl, it also prints {"type":"vacant"} when there is no leader.

${holderHelp}`;
  static override examples = [
    '<%= config.bin %> <%= command.id %> scheduler "$HOSTNAME" -- ./run-as-leader.sh',
    "<%= config.bin %> <%= command.id %> --listen scheduler -o jsonl",
  ];
  static override args = {
    name: keyArgument({
      required: true,
      description: "Name of the election. Its candidates are the keys under NAME/.",
    }),
    value: Args.string({
      ignoreStdin: true,
      description: "Value that observers see while this candidate leads, such as its address.",
    }),
  };
  static override flags = {
    ...holderFlags,
    listen: Flags.boolean({
      char: "l",
      description: "Print the leaders instead of campaigning.",
      exclusive: ["ttl", "wait"],
    }),
  };

  protected override async execute(): Promise<void> {
    const { own, command } = splitCommand(this.argv, Elect);
    const { args, flags } = await this.parse(Elect, own);
    const name = nameText(args.name);
    const { value } = args;
    if (!flags.listen) {
      if (value === undefined)
        throw new UsageError("VALUE is missing", "specify a value such as the host name, or use --listen");
      return this.hold(flags, {
        name,
        title: `the leadership of ${JSON.stringify(name)}`,
        command,
        acquire: (client, options) => client.election(name).campaign(value, options),
        print: (out, { key, token }) => printLeader(out, Buffer.from(key), Buffer.from(value), token),
      });
    }
    if (value !== undefined || command !== undefined)
      throw new UsageError(
        "--listen only observes the election, so it cannot be combined with VALUE or COMMAND",
        commandText("elect", ["--listen"], "NAME"),
      );
    const out = this.outputFor(flags);
    const election = (await this.connect(flags)).client.election(name);
    await this.exitWhenPipeCloses();
    // `observe` retries for ever, so this read reports a cluster that is unreachable from the start.
    await election.leader();
    for await (const leader of election.observe()) {
      if (leader !== undefined) await printLeader(out, leader.kv.key, leader.kv.value, leader.token);
      else if (out.isJson) await out.record({ type: "vacant" });
      else out.remark("there is no leader");
    }
  }
}

function printLeader(out: Output, key: Buffer, value: Buffer, fence: number): Promise<void> {
  return out.isJson
    ? out.record({ type: "leader", ...toJsonField("key", key), ...toJsonField("value", value), fence })
    : out.line(`${keyText(key)}\t${toLine(value)}`);
}
