/** Implements `metastore playground`, which runs a temporary cluster on the local host for experiments. */

import { once } from "node:events";
import { createInterface } from "node:readline";
import type { ReadStream, WriteStream } from "node:tty";
import { Flags } from "@oclif/core";
import { UsageError } from "../lib/errors.ts";
import { exitSignals } from "../tools/cli/errors/exit-codes.ts";
import {
  BaseCommand,
  CommandError,
  countText,
  exitCode,
  type Output,
  programName,
  wantsColor,
} from "../tools/cli/index.ts";
import { type ExitStatus, LocalCluster, type MemberProcess } from "../tools/playground/index.ts";
import {
  type ClusterModel,
  ClusterObserver,
  eventText,
  type FaultAction,
  openDashboard,
  updateModel,
  wholeStore,
} from "../tools/tui/index.ts";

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

On a terminal, you can type these commands: kill n1, start n1, pause n1, continue n1, quit. With --tui, the dashboard opens instead; press x to kill or start the selected member, and p to pause or continue it.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> --members 3 --tui",
    "<%= config.bin %> <%= command.id %> --members 1 --port 12379",
    "<%= config.bin %> <%= command.id %> -o json | jq --unbuffered -r .endpoints",
  ];
  static override flags = {
    members: Flags.integer({
      description: "Number of members.",
      helpValue: "<count>",
      default: 3,
      min: 1,
      max: membersMax,
    }),
    port: Flags.integer({
      description:
        "Client port of the first member. The others follow in steps of 100, skipping ports that are in use.",
      helpValue: "<port>",
      default: 2_379,
      min: 1,
      max: 65_534,
    }),
    tui: Flags.boolean({ description: "Open the dashboard." }),
  };

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(Playground);
    const out = this.outputFor(flags);
    if (flags.tui && !(process.stdin.isTTY && process.stdout.isTTY && process.env["TERM"] !== "dumb")) {
      throw new UsageError("the dashboard requires a terminal for input and output", "omit --tui");
    }
    const stopped = stopRequested();
    const startedMs = performance.now();
    const printer = new EventPrinter(out, flags.tui);
    out.notice(`starting ${countText(flags.members, "member")} ...`);
    const cluster = await LocalCluster.create({
      members: flags.members,
      firstPort: flags.port,
      program: { execPath: process.execPath, args: [...process.execArgv, process.argv[1]!] },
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
  for (let isStopped = false; ; ) {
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
      `  ${programName()} put greeting hello`,
      `  ${programName()} get greeting`,
      `  ${programName()} cluster status`,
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
    for (let model = first; !this.#isOver; ) {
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
