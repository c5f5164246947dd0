/** Implements `metastore playground`, which runs a temporary cluster on the local host for experiments. */

import { once } from "node:events";
import { createInterface } from "node:readline";
import type { ReadStream, WriteStream } from "node:tty";
import { Flags } from "@oclif/core";
import { exitSignals } from "../cli/framework/errors/exit-codes.ts";
import {
  BaseCommand,
  CommandError,
  countText,
  exitCode,
  type Output,
  shellWord,
  wantsColor,
} from "../cli/framework/index.ts";
import {
  disconnectedVariables,
  type ExitStatus,
  LocalCluster,
  type MemberProcess,
  type Program,
  type ShellVariables,
  serveShell,
  startInBackground,
  unusualPort,
  variablesToUnset,
} from "../cli/playground/index.ts";
import {
  type ClusterModel,
  ClusterObserver,
  eventText,
  type FaultAction,
  openDashboard,
  updateModel,
  wholeStore,
} from "../cli/tui/index.ts";
import { UsageError } from "../lib/errors.ts";
import { commandText } from "../lib/text/command-text.ts";

const membersMax = 9;
const intervalMs = 1_000;
const sampleWaitMs = 600;
const requestTimeoutMs = 2_000;
const graceMs = 10_000;

export default class Playground extends BaseCommand {
  static override readonly isService = true;
  static override summary = "Start a temporary local cluster for experiments.";
  static override description =
    `Each member runs as a separate process on 127.0.0.1, with its data in a temporary directory. When this command exits, all members stop and the data is removed.

On a terminal, you can type these commands: kill n1, start n1, pause n1, continue n1, quit. With --tui, the dashboard opens instead; press x to kill or start the selected member, and p to pause or continue it.

With --shell, the cluster runs in the background until that shell exits, and the output is for "eval" in bash or zsh. It unsets all METASTORE_, ETCDCTL_ and ETCD_ variables and hides your contexts, even if the start fails. It then points this program, the Node client and etcdctl to the playground. It also sets DEMO_URL to the first member's URL, and DEMO_ADDR1 to DEMO_ADDR6 to free addresses for members that you start yourself.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> --members 3 --tui",
    'eval "$(<%= config.bin %> <%= command.id %> --shell $$)"',
    "<%= config.bin %> <%= command.id %> --members 1 --port 12379",
    "<%= config.bin %> <%= command.id %> -o json | jq --unbuffered -r .endpoints",
  ];
  static override flags = {
    members: Flags.integer({
      description: "Number of members. Default: 3, or 1 with --shell.",
      helpValue: "<count>",
      min: 1,
      max: membersMax,
    }),
    port: Flags.integer({
      description:
        "Client port of the first member. The others follow in steps of 100, skipping ports that are in use. Default: 2379, or a random port with --shell.",
      helpValue: "<port>",
      min: 1,
      max: 65_534,
    }),
    tui: Flags.boolean({ description: "Open the dashboard." }),
    shell: Flags.integer({
      description:
        "Run in the background of the shell with this process ID, and print the commands that connect it.",
      helpValue: "<pid>",
      min: 1,
      exclusive: ["tui"],
    }),
  };

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(Playground);
    const out = this.outputFor(flags);
    if (flags.tui && !(process.stdin.isTTY && process.stdout.isTTY && process.env["TERM"] !== "dumb")) {
      throw new UsageError("the dashboard requires a terminal for input and output", "omit --tui");
    }
    const program = { execPath: process.execPath, args: [...process.execArgv, process.argv[1]!] };
    if (flags.shell !== undefined) {
      // Only the background process has a channel to its parent.
      if (process.send === undefined) return connectShell(program, this.argv, out);
      const options = { members: flags.members ?? 1, firstPort: flags.port ?? unusualPort(), program };
      return serveShell(options, flags.shell, stopRequested());
    }
    const { members = 3, port = 2_379 } = flags;
    const stopped = stopRequested();
    const startedMs = performance.now();
    const printer = new EventPrinter(out, flags.tui);
    out.notice(`starting ${countText(members, "member")} ...`);
    const cluster = await LocalCluster.create({
      members,
      firstPort: port,
      program,
      onExit: (name, end, isExpected) => printer.ended(name, end, isExpected),
    });
    let observer: ClusterObserver | undefined;
    try {
      if ((await Promise.race([started(cluster), stopped])) !== "started") return;
      observer = await observe(cluster);
      const model = await observeLeader(observer, stopped);
      await printIntroduction(cluster, model, out, { startedMs, isShort: flags.tui });
      if (flags.tui) await showDashboard(cluster, observer, !flags["no-color"]);
      else await Promise.race([stopped, printer.follow(observer, model), readCommands(cluster, out)]);
    } finally {
      observer?.close();
      printer.close();
      out.notice("stopping ...");
      await cluster.stop();
    }
  }
}

/** Prints the commands that disconnect a shell from the user's cluster, and then those that connect it to a new playground. */
async function connectShell(program: Program, args: readonly string[], out: Output): Promise<void> {
  const printExports = async (variables: ShellVariables): Promise<void> => {
    for (const [name, value] of Object.entries(variables))
      await out.line(`export ${name}=${shellWord(value)}`);
  };
  for (const name of variablesToUnset(process.env)) await out.line(`unset ${name}`);
  await printExports(disconnectedVariables);
  const variables = await startInBackground(program, ["playground", ...args]).catch(({ message }: Error) => {
    const hint = "fix the cause and run this again; until then, this shell reaches no cluster";
    throw new CommandError("PLAYGROUND", exitCode.runtime, message, hint);
  });
  await printExports(variables);
  out.notice(`This shell now uses only a playground. Web console: ${variables["DEMO_URL"]}/ui`);
  out.notice("Exit the shell to delete the playground. For your own cluster, open a new terminal.");
}

/** Resolves on a signal that stops a command, or when a write to stdout fails. */
function stopRequested(): Promise<undefined> {
  return new Promise((resolve) => {
    for (const [signal] of exitSignals) process.on(signal, () => resolve(undefined));
    process.stdout.on("error", () => resolve(undefined));
  });
}

async function started(cluster: LocalCluster): Promise<"started"> {
  try {
    await cluster.start();
    return "started";
  } catch (error) {
    const { message } = error as Error;
    throw new CommandError("PLAYGROUND", exitCode.runtime, message, "choose other ports with --port");
  }
}

async function observe({ endpoints }: LocalCluster): Promise<ClusterObserver> {
  const library = await import("../client/index.ts");
  return new ClusterObserver({
    library,
    connect: { endpoints },
    sampleWaitMs,
    timeoutMs: requestTimeoutMs,
    graceMs,
  });
}

/**
 * Polls the local test cluster until it has a leader or is stopped. Returns the cluster state from the last
 * poll.
 */
async function observeLeader(observer: ClusterObserver, stopped: Promise<undefined>): Promise<ClusterModel> {
  for (let isStopped = false; ;) {
    const model = updateModel(undefined, await observer.sample());
    if (isStopped || model.leaderId !== undefined) return model;
    const pause = new Promise<false>((resolve) => {
      setTimeout(resolve, 100, false);
    });
    isStopped = await Promise.race([stopped.then(() => true), pause]);
  }
}

/** Prints how to connect to the cluster and a few commands to try. */
async function printIntroduction(
  cluster: LocalCluster,
  model: ClusterModel,
  out: Output,
  { startedMs, isShort }: { readonly startedMs: number; readonly isShort: boolean },
): Promise<void> {
  const endpoints = cluster.endpoints.join(",");
  const consoleUrl = `${cluster.members[0]!.clientUrl}/ui`;
  const leader = model.members.find(({ id }) => id === model.leaderId)?.name;
  if (out.isJson) {
    await out.bytes(
      `${JSON.stringify({
        type: "ready",
        endpoints,
        console: consoleUrl,
        dataDir: cluster.folder,
        leader: leader ?? null,
        members: cluster.members.map(({ name, pid, clientUrl, peerUrl }) => ({
          name,
          pid,
          clientUrl,
          peerUrl,
        })),
      })}\n`,
    );
    return;
  }
  // With --tui, skip the introduction, because the dashboard shows the same information.
  if (isShort) return;
  const seconds = ((performance.now() - startedMs) / 1_000).toFixed(1);
  await out.line(
    [
      `${countText(cluster.members.length, "member")} ready in ${seconds} s; data in ${cluster.folder}, removed on exit`,
      "",
      ...cluster.members.map(
        ({ name, clientUrl, pid }) =>
          `  ${name}  ${clientUrl}  pid ${pid}${name === leader ? "  leader" : ""}`,
      ),
      "",
      `Web console: ${consoleUrl}`,
      "",
      "In another terminal:",
      `  export METASTORE_ENDPOINTS=${endpoints}`,
      `  ${commandText("put", "demo/greeting", "hello")}`,
      `  ${commandText("get", "demo/greeting")}`,
      `  ${commandText("cluster status")}`,
      "",
      process.stdin.isTTY
        ? `Type here: kill ${leader ?? "n1"}, start ${leader ?? "n1"}, pause ${leader ?? "n1"} or continue ${leader ?? "n1"}. Ctrl-C stops the cluster.`
        : "Ctrl-C or SIGTERM stops the cluster.",
      "",
    ].join("\n"),
  );
}

/** Prints cluster events and unexpected process exits, one per line. */
class EventPrinter {
  readonly #out: Output;
  readonly #isSilent: boolean;
  #isOver = false;

  constructor(out: Output, isSilent: boolean) {
    this.#out = out;
    this.#isSilent = isSilent;
  }

  ended(name: string, end: ExitStatus, isExpected: boolean): void {
    if (isExpected || this.#isSilent || this.#isOver) return;
    this.#out.notice(`${name} exited unexpectedly: ${typeof end === "number" ? `exit code ${end}` : end}`);
  }

  /**
   * Polls the cluster and prints each new event, such as a leader change, until `close()` is called. `first`
   * is the cluster state to start from.
   */
  async follow(observer: ClusterObserver, first: ClusterModel): Promise<void> {
    for (let model = first; !this.#isOver;) {
      await new Promise((resolve) => {
        setTimeout(resolve, intervalMs);
      });
      const next = updateModel(model, await observer.sample());
      const known = model.events[0];
      const newEvents = next.events
        .slice(0, known === undefined ? undefined : next.events.indexOf(known))
        .reverse();
      model = next;
      if (this.#isOver) return;
      for (const event of newEvents) {
        await (this.#out.isJson
          ? this.#out.bytes(
              `${JSON.stringify({ type: "event", time: new Date(event.wallMs).toISOString(), member: event.member ?? null, text: event.text })}\n`,
            )
          : this.#out.line(eventText(event)));
      }
    }
  }

  close(): void {
    this.#isOver = true;
  }
}

/**
 * Runs the commands typed at a terminal. Resolves when the user quits or ends the input. Never resolves if
 * stdin is not a terminal.
 */
async function readCommands(cluster: LocalCluster, out: Output): Promise<void> {
  if (!process.stdin.isTTY) return new Promise(() => {});
  const lines = createInterface({ input: process.stdin });
  const closed = once(lines, "close");
  lines.on("line", (line) => {
    const [verb = "", name = ""] = line.trim().split(/\s+/);
    if (verb === "") return;
    if (verb === "quit" || verb === "exit" || verb === "q") lines.close();
    else {
      runCommand(cluster, verb, name).then(
        (done) => out.notice(done),
        (error: Error) => out.notice(`failed: ${error.message}`),
      );
    }
  });
  await closed;
}

async function runCommand(cluster: LocalCluster, verb: string, name: string): Promise<string> {
  const member = cluster.member(name);
  if (member === undefined) {
    const names = cluster.members.map((known) => known.name).join(", ");
    return `type kill, start, pause or continue followed by one of ${names}, or quit`;
  }
  switch (verb) {
    case "kill":
      return killMember(cluster, member);
    case "start":
      return restartMember(member);
    case "pause":
      return pauseMember(member);
    case "continue":
      member.resume();
      return `${name} is ${member.state}`;
    default:
      return `unknown command ${verb}; use kill, start, pause, continue or quit`;
  }
}

async function killMember(cluster: LocalCluster, member: MemberProcess): Promise<string> {
  if (member.state === "ended") return `${member.name} is not running`;
  await cluster.kill(member);
  return `${member.name} was killed`;
}

function pauseMember(member: MemberProcess): string {
  if (process.platform === "win32") return "members cannot be paused on Windows; use kill instead";
  member.pause();
  return `${member.name} is ${member.state}`;
}

async function restartMember(member: MemberProcess): Promise<string> {
  if (member.state !== "ended") return `${member.name} is already ${member.state}`;
  await member.start();
  return `${member.name} has started, pid ${member.pid}`;
}

async function injectFault(cluster: LocalCluster, action: FaultAction, name: string): Promise<string> {
  const member = cluster.member(name);
  if (member === undefined) return `${name} is not a member of this playground`;
  if (action === "killOrStart")
    return member.state === "ended" ? restartMember(member) : killMember(cluster, member);
  if (member.state !== "paused") return pauseMember(member);
  member.resume();
  return `${name} is ${member.state}`;
}

async function showDashboard(
  cluster: LocalCluster,
  observer: ClusterObserver,
  isColored: boolean,
): Promise<void> {
  const library = await import("../client/index.ts");
  const client = library.connect({ endpoints: cluster.endpoints });
  await openDashboard({
    stdin: process.stdin as ReadStream,
    stdout: process.stdout as WriteStream,
    stderr: process.stderr,
    isColored: isColored && wantsColor(true, process.env),
    intervalMs,
    sample: () => observer.sample(),
    moveLeader: (memberId) => observer.moveLeader(memberId),
    injectFault: (action, name) => injectFault(cluster, action, name),
    browser: { client, library, ...wholeStore },
  }).finally(() => client.destroy());
}
