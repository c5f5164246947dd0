/**
 * The model that the explorer searches: a few members, their pending messages and writes, and the events that
 * can occur next.
 */

import { emptyConfState, type Message } from "../../../src/server/raft/index.ts";
import { RaftInvariants } from "../invariants/raft-invariants.ts";
import { ViolationRecorder } from "../invariants/violation.ts";
import { hashText } from "../random.ts";
import {
  ExploredMember,
  type MemberSettings,
  type ModelDisk,
  messageText,
  type StartOrder,
} from "./explored-member.ts";

/**
 * Maximum number of times that each kind of event may occur in one sequence. Deliveries, writes and applies
 * are not limited.
 */
export interface Bounds {
  /**
   * Number of messages, writes or apply batches that may be overtaken by later ones. An overtaken operation
   * may complete at any time.
   */
  readonly delays: number;
  readonly timeOuts: number;
  readonly crashes: number;
  readonly losses: number;
  readonly proposals: number;
  readonly removals: number;
  readonly snapshots: number;
  readonly reads: number;
  readonly transfers: number;
  /** A partition lasts, and separates a leader and at most one other member from the rest. */
  readonly partitions: number;
}

export interface ModelSettings extends MemberSettings {
  readonly bounds: Bounds;
  readonly voterCount: number;
  readonly learnerCount: number;
  /** Whether the search starts after member 1 has been elected, which leaves more states for what follows. */
  readonly hasLeader: boolean;
}

const kinds = [
  "deliver",
  "lose",
  "write",
  "apply",
  "timeOut",
  "crash",
  "crashWritten",
  "propose",
  "remove",
  "snapshot",
  "read",
  "transfer",
  "partition",
] as const;
type Kind = (typeof kinds)[number];

/** The bound that each kind of event counts against. */
const bounded: Readonly<Partial<Record<Kind, keyof Bounds>>> = {
  lose: "losses",
  timeOut: "timeOuts",
  crash: "crashes",
  crashWritten: "crashes",
  propose: "proposals",
  remove: "removals",
  snapshot: "snapshots",
  read: "reads",
  transfer: "transfers",
  partition: "partitions",
};

/** An event, encoded as a small integer from its kind, the member it affects, and a second member (or 0). */
export type Event = number;

const eventOf = (kind: Kind, member: bigint, other = 0n): Event =>
  kinds.indexOf(kind) * 64 + Number(member) * 8 + Number(other);

const kindOf = (event: Event): Kind => kinds[event >> 6]!;

const texts: Readonly<Record<Kind, (member: number, other: number) => string>> = {
  deliver: (member, other) => `the next message from ${other} reaches ${member}`,
  lose: (member, other) => `the next message from ${other} to ${member} is lost`,
  write: (member) => `${member} completes a disk write`,
  apply: (member) => `${member} finishes applying a batch`,
  timeOut: (member) => `time passes for ${member}`,
  crash: (member) => `${member} crashes, loses its pending writes, and restarts`,
  crashWritten: (member) => `${member} crashes, keeps its pending writes, and restarts`,
  propose: (member) => `${member} proposes a write`,
  remove: (member, other) => `${member} proposes to remove ${other}`,
  snapshot: (member) => `${member} takes a snapshot`,
  read: (member) => `${member} begins a linearizable read`,
  transfer: (member, other) => `${member} hands its leadership to ${other}`,
  partition: (member, other) =>
    `${member === other ? member : `${member} and ${other}`} cannot reach the others any more`,
};

export function describeEvent(event: Event): string {
  return texts[kindOf(event)]((event >> 3) & 7, event & 7);
}

interface Sent {
  readonly message: Message;
  readonly order: StartOrder;
}

interface Pending {
  readonly event: Event;
  readonly order: StartOrder;
}

/** A deterministic cluster of up to seven members, with the messages in flight between them. */
export class ClusterModel {
  readonly #settings: ModelSettings;
  readonly #violationRecorder = new ViolationRecorder();
  readonly #invariants = new RaftInvariants(0, this.#violationRecorder);
  readonly #members = new Map<bigint, ExploredMember>();
  /** The messages in flight on each directed link, in order, as on a connection. */
  readonly #links = new Map<number, Sent[]>();
  #operationsStarted = 0;
  readonly #left: Record<keyof Bounds, number>;
  readonly #ids: readonly bigint[];
  /** The members on the leader's side of the partition, if there is one. */
  #minority: readonly bigint[] = [];
  #proposed = 0;
  #failure: Error | undefined;

  /** Creates a bootstrapped cluster with no data. */
  constructor(settings: ModelSettings) {
    const { voterCount, learnerCount, bounds, hasLeader } = settings;
    this.#settings = settings;
    this.#left = { ...bounds };
    this.#ids = Array.from({ length: voterCount + learnerCount }, (_, i) => BigInt(i + 1));
    const [voters, learners] = [this.#ids.slice(0, voterCount), this.#ids.slice(voterCount)];
    const metadata = { index: 1, term: 1, confState: { ...emptyConfState, voters, learners } };
    const snapshot = { metadata, data: Buffer.from("0") };
    this.#invariants.begins(metadata);
    for (const id of this.#ids)
      this.#start(id, { hardState: { term: 1, vote: 0n, commit: 1 }, entries: [], snapshot });
    this.#settle();
    if (hasLeader) this.#electFirstMember();
  }

  #electFirstMember(): void {
    let next: Event | undefined = eventOf("timeOut", 1n);
    for (; next !== undefined; next = this.#pending()[0]?.event) {
      this.#do(next);
      this.#settle();
    }
  }

  #start(id: bigint, disk: ModelDisk): void {
    const ids = this.#ids;
    const send = (messages: readonly Message[]): void => {
      for (const message of messages) {
        if (this.#minority.includes(id) !== this.#minority.includes(message.to)) continue;
        this.#links.get(linkOf(id, message.to))?.push({ message, order: nextOrder() });
      }
    };
    const nextOrder = (): StartOrder => ({ number: ++this.#operationsStarted, isLate: false });
    for (const other of ids) this.#links.set(linkOf(other, id), []);
    for (const other of ids) if (!this.#links.has(linkOf(id, other))) this.#links.set(linkOf(id, other), []);
    this.#members.set(
      id,
      new ExploredMember({
        id,
        disk,
        send,
        nextOrder,
        invariants: this.#invariants,
        settings: this.#settings,
      }),
    );
  }

  /** Returns the enabled events, starting with the oldest pending operation. */
  events(): Event[] {
    const ids = this.#ids;
    const pending = this.#pending();
    const events = pending
      .filter((each) => overtakenBy(each, pending).length <= this.#left.delays)
      .sort((left, right) => left.order.number - right.order.number)
      .map(({ event }) => event);
    const add = (kind: Kind, member: bigint, other?: bigint): void => {
      const bound = bounded[kind];
      if (bound === undefined || this.#left[bound] > 0) events.push(eventOf(kind, member, other));
    };
    for (const [id, member] of this.#members) {
      for (const other of ids) if (this.#link(other, id).length > 0) add("lose", id, other);
      add("timeOut", id);
      add("crash", id);
      if (member.writeOrders.length > 0) add("crashWritten", id);
      if (member.canTakeSnapshot) add("snapshot", id);
      if (member.raw.leader !== 0n) add("read", id);
      if (!member.raw.isLeader) continue;
      add("propose", id);
      for (const other of ids) {
        add("remove", id, other);
        add("partition", id, other);
        if (other !== id) add("transfer", id, other);
      }
    }
    return events;
  }

  /**
   * Returns the operations that can complete next: the first message of each link, the first write of each
   * disk, and each apply batch.
   */
  #pending(): Pending[] {
    const pending: Pending[] = [];
    for (const [id, member] of this.#members) {
      const { writeOrders, applyOrder } = member;
      if (writeOrders[0] !== undefined) pending.push({ event: eventOf("write", id), order: writeOrders[0] });
      if (applyOrder !== undefined) pending.push({ event: eventOf("apply", id), order: applyOrder });
      for (const other of this.#ids) {
        const sent = this.#link(other, id)[0];
        if (sent !== undefined) pending.push({ event: eventOf("deliver", id, other), order: sent.order });
      }
    }
    return pending;
  }

  #link(from: bigint, to: bigint): Sent[] {
    return this.#links.get(linkOf(from, to)) ?? [];
  }

  /** Performs an event, and resolves when all the work that it triggers has finished. */
  async perform(event: Event): Promise<void> {
    const id = BigInt((event >> 3) & 7);
    const bound = bounded[kindOf(event)];
    if (bound !== undefined) this.#left[bound]--;
    else this.#overtake(event);
    try {
      this.#do(event);
      this.#settle();
      if (this.#members.get(id)?.hasPromises === true) {
        await new Promise((resolve) => setImmediate(resolve));
        this.#settle();
      }
    } catch (error) {
      this.#failure ??= error as Error;
    }
  }

  #overtake(event: Event): void {
    const pending = this.#pending();
    const next = pending.find((each) => each.event === event) as Pending;
    for (const { order } of overtakenBy(next, pending)) {
      order.isLate = true;
      this.#left.delays--;
    }
  }

  #do(event: Event): void {
    const [kind, id, other] = [kindOf(event), BigInt((event >> 3) & 7), BigInt(event & 7)];
    const member = this.#members.get(id) as ExploredMember;
    const link = this.#link(other, id);
    switch (kind) {
      case "deliver":
        member.receive((link.shift() as Sent).message);
        break;
      case "lose":
        link.shift();
        break;
      case "write":
        member.finishWrite();
        break;
      case "apply":
        member.finishApply();
        break;
      case "timeOut":
        member.timeOut();
        break;
      case "crash":
      case "crashWritten":
        this.#start(id, member.crash(kind === "crashWritten"));
        break;
      case "propose":
        member.propose(`p${++this.#proposed}`);
        break;
      case "remove":
        member.remove(other);
        break;
      case "snapshot":
        member.takeSnapshot();
        break;
      case "read":
        member.read();
        break;
      case "transfer":
        member.transferTo(other);
        break;
      case "partition":
        this.#minority = [id, other];
        break;
    }
  }

  #settle(): void {
    for (const member of this.#members.values()) while (member.work());
  }

  /** The message of the first invariant violation or member failure, if any. */
  get violation(): string | undefined {
    const failures = [...this.#members.values()].map(({ failure }) => failure);
    const first =
      this.#violationRecorder.first ?? this.#failure ?? failures.find((failure) => failure !== undefined);
    return first?.message;
  }

  /**
   * A hash that identifies this state: the content of members and links, and the start order of pending
   * operations.
   */
  get key(): number {
    const links = [...this.#links].map(
      ([link, sent]) => `${link}:${sent.map(({ message }) => messageText(message))}`,
    );
    const members = [...this.#members.values()].map((member) => member.describe());
    const orders = [
      ...[...this.#links].flatMap(([link, sent]) => sent.map(({ order }) => ({ order, of: link }))),
      ...[...this.#members].flatMap(([id, { writeOrders, applyOrder }]) => [
        ...writeOrders.map((order) => ({ order, of: Number(id) })),
        ...(applyOrder === undefined ? [] : [{ order: applyOrder, of: -Number(id) }]),
      ]),
    ];
    const order = orders
      .sort((left, right) => left.order.number - right.order.number)
      .map(({ order, of }) => `${of}${order.isLate}`);
    const text = [
      ...members,
      ...links,
      order,
      this.#minority,
      ...Object.values(this.#left),
      this.#invariants.committedMax,
    ].join("|");
    return hashText(text) * 0x20_0000 + (hashText(text, 0x9e37_79b9) & 0x1f_ffff);
  }
}

/** Returns the pending operations that would be newly overtaken if this one completed now. */
function overtakenBy({ order }: Pending, pending: readonly Pending[]): Pending[] {
  if (order.isLate) return [];
  return pending.filter((other) => !other.order.isLate && other.order.number < order.number);
}

function linkOf(from: bigint, to: bigint): number {
  return Number(from) * 8 + Number(to);
}
