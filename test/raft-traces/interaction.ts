import { LOCAL_APPEND, LOCAL_APPLY, type Message, messageType } from "../../src/server/raft/index.ts";
import { makeMessage } from "../../src/server/raft/messages.ts";
import { parseAddNodesArgs } from "./add-nodes.ts";
import { readConfChange } from "./conf-change-input.ts";
import type { Directive } from "./directives.ts";
import { TraceOutput } from "./output.ts";
import {
  printEntry,
  printMessage,
  printProgress,
  printReady,
  printRole,
  stepErrorTexts,
} from "./printing.ts";
import { ELECTION_TICKS, TraceNode } from "./trace-node.ts";

interface Recipient {
  readonly id: bigint;
  readonly isDropped: boolean;
}

/**
 * Runs an interaction trace, whose directives drive a set of Raft nodes and deliver the messages between
 * them. Corresponds to `rafttest.InteractionEnv` in etcd-io/raft. Each file gets its own instance.
 */
export class Interaction {
  readonly #nodes: TraceNode[] = [];
  #messages: Message[] = [];
  readonly #output = new TraceOutput();
  readonly #commands: ReadonlyMap<string, (directive: Directive) => void> = new Map([
    ["_breakpoint", () => {}],
    ["log-level", ({ args }) => this.#setLevel(args[0]?.key ?? "")],
    ["add-nodes", (directive) => this.#addNodes(directive)],
    ["process-ready", (directive) => this.#forEach(directive, "handling Ready", this.#processReady)],
    [
      "process-append-thread",
      (directive) => this.#forEach(directive, "processing append thread", this.#processAppend),
    ],
    [
      "process-apply-thread",
      (directive) => this.#forEach(directive, "processing apply thread", this.#processApply),
    ],
    ["deliver-msgs", (directive) => this.#deliverMessages(directive)],
    ["stabilize", (directive) => this.#stabilize(directive)],
    ["raft-state", () => this.#printStates()],
    [
      "transfer-leadership",
      (directive) =>
        this.#node(optionOf(directive, "from")).raw.transferLeader(BigInt(optionOf(directive, "to"))),
    ],
  ] satisfies [string, (directive: Directive) => void][]);
  /** The commands whose first argument is a node id. */
  readonly #nodeCommands: ReadonlyMap<string, (node: TraceNode, directive: Directive) => void> = new Map([
    ["campaign", ({ raw }) => raw.campaign()],
    ["propose", ({ raw }, { args }) => throwIfDropped(raw.propose(Buffer.from(args[1]?.key ?? "")))],
    [
      "propose-conf-change",
      ({ raw }, directive) => throwIfDropped(raw.proposeConfChange(readConfChange(directive))),
    ],
    [
      "read-index",
      ({ raw }, { args }) => {
        if (!raw.readIndex(Buffer.from(args[1]?.key ?? ""))) throw new Error("no leader known");
      },
    ],
    ["tick-election", (node) => this.#tick(node, ELECTION_TICKS)],
    ["tick-heartbeat", (node) => this.#tick(node, 1)],
    [
      "set-randomized-election-timeout",
      ({ raw }, directive) => {
        raw.state.randomizedElectionTimeout = Number(optionOf(directive, "timeout"));
      },
    ],
    ["forget-leader", ({ raw }) => raw.forgetLeader()],
    ["report-unreachable", ({ raw }, { args }) => raw.reportUnreachable(BigInt(args[1]?.key ?? ""))],
    [
      "report-snapshot",
      ({ raw }, { args }) => raw.reportSnapshot(BigInt(args[1]?.key ?? ""), args[2]?.key !== "failed"),
    ],
    ["send-snapshot", (node, { args }) => this.#sendSnapshot(node, BigInt(args[1]?.key ?? ""))],
    [
      "compact",
      (node, { args }) => {
        node.storage.compact(Number(args[1]?.key));
        this.#printLog(node);
      },
    ],
    ["raft-log", (node) => this.#printLog(node)],
    [
      "status",
      ({ raw }) => {
        for (const peer of raw.status().peers) this.#output.line(`${peer.id}: ${printProgress(peer)}`);
      },
    ],
  ] satisfies [string, (node: TraceNode, directive: Directive) => void][]);

  /** Runs a directive and returns its output. An AssertionError from the Raft core is rethrown. */
  run(directive: Directive): string {
    const output = this.#output;
    output.clear();
    try {
      this.#handle(directive);
    } catch (error) {
      // A plain Error comes from the trace itself and becomes output. Any other error is a failure of the
      // Raft core.
      if (!(error instanceof Error) || error.constructor !== Error) throw error;
      return output.isQuiet ? error.message : output.text + error.message;
    }
    return output.text === "" ? "ok" : output.text;
  }

  #handle(directive: Directive): void {
    const { command, args } = directive;
    const work = this.#commands.get(command);
    if (work !== undefined) {
      work(directive);
      return;
    }
    const workOfNode = this.#nodeCommands.get(command);
    if (workOfNode === undefined) throw new Error(`unknown command ${command}`);
    workOfNode(this.#node(args[0]?.key ?? ""), directive);
  }

  #node(id: string | bigint): TraceNode {
    const node = this.#nodes[Number(id) - 1];
    if (node === undefined) throw new Error(`there is no node ${id}`);
    return node;
  }

  /** The level `none` hides all output. The other levels are alike, because log lines are not compared. */
  #setLevel(text: string): void {
    this.#output.isQuiet = text.toLowerCase() === "none";
  }

  #addNodes(directive: Directive): void {
    const { count, snapshot, config } = parseAddNodesArgs(directive.args);
    for (let i = 0; i < count; i++) {
      this.#nodes.push(new TraceNode(this.#nodes.length + 1, snapshot, config));
    }
  }

  #tick(node: TraceNode, count: number): void {
    for (let i = 0; i < count; i++) node.raw.tick();
  }

  /**
   * Runs `work` for each node in the arguments. If there are several nodes, each node's output gets a header.
   */
  #forEach({ args }: Directive, header: string, work: (node: TraceNode) => void): void {
    const nodes = args.map(({ key }) => this.#node(key));
    for (const node of nodes) {
      if (nodes.length === 1) work(node);
      else this.#section(node, header, () => work(node));
    }
  }

  #section(node: TraceNode, header: string, work: () => void): void {
    this.#output.line(`> ${node.id} ${header}`);
    this.#output.indented(work);
  }

  readonly #processReady = (node: TraceNode): void => {
    const ready = node.raw.ready();
    this.#output.print(printReady(ready));
    if (!node.isAsync) {
      node.append(ready.hardState, ready.entries, ready.snapshot);
      node.apply(ready.committedEntries);
    }
    for (const message of ready.messages) {
      if (message.to === LOCAL_APPEND) node.appendWork.push(message);
      else if (message.to === LOCAL_APPLY) node.applyWork.push(message);
      else this.#messages.push(message);
    }
    if (!node.isAsync) node.raw.advance();
  };

  readonly #processAppend = (node: TraceNode): void => {
    const message = node.appendWork.shift();
    if (message === undefined) {
      this.#output.print("no append work to perform");
      return;
    }
    this.#processWork(message, () => node.append(message.hardState, message.entries, message.snapshot));
  };

  readonly #processApply = (node: TraceNode): void => {
    const message = node.applyWork.shift();
    if (message === undefined) {
      this.#output.print("no apply work to perform");
      return;
    }
    this.#processWork(message, () => node.apply(message.entries));
  };

  #processWork(message: Message, work: () => void): void {
    const output = this.#output;
    output.line("Processing:");
    output.line(printMessage({ ...message, responses: [] }));
    work();
    output.line("Responses:");
    for (const response of message.responses) output.line(printMessage(response));
    this.#messages.push(...message.responses);
  }

  #deliverMessages({ args }: Directive): void {
    const recipients: Recipient[] = [];
    let type: string | undefined;
    for (const { key, values } of args) {
      if (key === "drop") recipients.push(...values.map((id) => ({ id: BigInt(id), isDropped: true })));
      else if (key === "type") type = values[0];
      else recipients.push({ id: BigInt(key), isDropped: false });
    }
    const matches = (message: Message) => type === undefined || messageType[typeKey(type)] === message.type;
    if (this.#deliver(recipients, matches) === 0) this.#output.line("no messages");
  }

  /** Delivers or drops the matching messages for each recipient, and returns their number. */
  #deliver(recipients: readonly Recipient[], matches: (message: Message) => boolean): number {
    let count = 0;
    for (const { id, isDropped } of recipients) {
      const taken: Message[] = [];
      const left: Message[] = [];
      for (const message of this.#messages) {
        const isTaken = message.to === id && !(isDropped && isLocal(message)) && matches(message);
        (isTaken ? taken : left).push(message);
      }
      this.#messages = left;
      count += taken.length;
      for (const message of taken) {
        this.#output.line(`${isDropped ? "dropped: " : ""}${printMessage(message)}`);
        if (isDropped) continue;
        const error = this.#node(id).raw.tryStep(message);
        if (error !== undefined) this.#output.line(stepErrorTexts[error]);
      }
    }
    return count;
  }

  /** Processes Readys, messages and storage work until the nodes are idle. */
  #stabilize({ args }: Directive): void {
    const output = this.#output;
    const wasQuiet = output.isQuiet;
    let nodes: readonly TraceNode[] = this.#nodes;
    for (const { key, values } of args) if (key === "log-level") this.#setLevel(values[0] ?? "");
    const ids = args.filter(({ key }) => key !== "log-level");
    if (ids.length > 0) nodes = ids.map(({ key }) => this.#node(key));
    while (this.#stabilizeOnce(nodes)) {}
    output.isQuiet = wasQuiet;
  }

  /** Runs one round of `stabilize`. Returns false if there was nothing to do. */
  #stabilizeOnce(nodes: readonly TraceNode[]): boolean {
    let hasWorked = false;
    const during = (node: TraceNode, header: string, work: () => void) => {
      hasWorked = true;
      this.#section(node, header, work);
    };
    for (const node of nodes) {
      if (node.raw.hasReady()) during(node, "handling Ready", () => this.#processReady(node));
    }
    for (const node of nodes) {
      const id = BigInt(node.id);
      if (!this.#messages.some((message) => message.to === id)) continue;
      during(node, "receiving messages", () => this.#deliver([{ id, isDropped: false }], () => true));
    }
    for (const node of nodes) {
      if (node.appendWork.length === 0) continue;
      during(node, "processing append thread", () => {
        while (node.appendWork.length > 0) this.#processAppend(node);
      });
    }
    for (const node of nodes) {
      if (node.applyWork.length === 0) continue;
      during(node, "processing apply thread", () => {
        while (node.applyWork.length > 0) this.#processApply(node);
      });
    }
    return hasWorked;
  }

  #sendSnapshot(node: TraceNode, to: bigint): void {
    const snapshot = node.history.at(-1)!;
    const from = BigInt(node.id);
    const message = makeMessage({ type: messageType.snap, to, from, term: node.raw.term, snapshot });
    this.#messages.push(message);
    this.#output.print(printMessage(message));
  }

  #printStates(): void {
    for (const { id, raw } of this.#nodes) {
      const { softState, confState, hardState } = raw.status();
      const isVoter = [...confState.voters, ...confState.votersOutgoing].includes(BigInt(id));
      this.#output.line(
        `${id}: ${printRole(softState.role)} (${isVoter ? "Voter" : "Non-Voter"}) Term:${hardState.term} Lead:${softState.leader}`,
      );
    }
  }

  #printLog({ storage }: TraceNode): void {
    const first = storage.firstIndex();
    const last = storage.lastIndex();
    if (last < first) {
      this.#output.print(`log is empty: first index=${first}, last index=${last}`);
      return;
    }
    for (const entry of storage.entries(first, last + 1, Number.POSITIVE_INFINITY)) {
      this.#output.line(printEntry(entry));
    }
  }
}

function optionOf({ args }: Directive, key: string): string {
  const value = args.find((argument) => argument.key === key)?.values[0];
  if (value === undefined) throw new Error(`${key} must be given`);
  return value;
}

function throwIfDropped(isTaken: boolean): void {
  if (!isTaken) throw new Error(stepErrorTexts.proposalDropped);
}

/** Converts an etcd message type name to its key in `messageType`, for example MsgAppResp to appResp. */
function typeKey(name: string): keyof typeof messageType {
  const key = name.replace(/^Msg(.)/, (_, letter: string) => letter.toLowerCase());
  if (!(key in messageType)) throw new Error(`unknown message type ${name}`);
  return key as keyof typeof messageType;
}

/**
 * Returns true for a message from a node to itself or between a node and its storage. These messages are
 * never dropped.
 */
function isLocal({ from, to }: Message): boolean {
  const isThread = (id: bigint) => id === LOCAL_APPEND || id === LOCAL_APPLY;
  return from === to || isThread(from) || isThread(to);
}
