import { emptyConfState, type Message } from "../../../src/server/raft/index.ts";
import { RaftInvariants } from "../invariants/raft-invariants.ts";
import { Tripwire } from "../invariants/violation.ts";
import { hashText } from "../random.ts";
import {
  ExploredMember,
  type MemberSettings,
  messageText,
  type SmallDisk,
  type Turn,
} from "./explored-member.ts";

/** How often each thing may happen in one sequence, beside what members do by themselves. */
export interface Bounds {
  /** A message, or a write, is overtaken by others that began later; it may come at any time then. */
  readonly delays: number;
  readonly timeOuts: number;
  readonly crashes: number;
  readonly losses: number;
  readonly proposals: number;
  readonly removals: number;
  readonly snapshots: number;
}

export interface WorldSettings extends MemberSettings {
  readonly bounds: Bounds;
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
] as const;
type Kind = (typeof kinds)[number];

/** What each kind uses up. */
const bounded: Readonly<Partial<Record<Kind, keyof Bounds>>> = {
  ...{ lose: "losses", timeOut: "timeOuts", crash: "crashes", crashWritten: "crashes" },
  ...{ propose: "proposals", remove: "removals", snapshot: "snapshots" },
};

/** One thing that happens, as a small number: the kind, the member that it happens to, and another one or 0. */
export type Event = number;

const eventOf = (kind: Kind, member: bigint, other = 0n): Event =>
  kinds.indexOf(kind) * 16 + Number(member) * 4 + Number(other);

const kindOf = (event: Event): Kind => kinds[event >> 4]!;

const texts: Readonly<Record<Kind, (member: number, other: number) => string>> = {
  deliver: (member, other) => `the next message of ${other} reaches ${member}`,
  lose: (member, other) => `the next message of ${other} to ${member} is lost`,
  write: (member) => `${member} has written to its disk`,
  apply: (member) => `${member} has applied what it was applying`,
  timeOut: (member) => `time passes for ${member}`,
  crash: (member) => `${member} crashes, without what it was writing, and starts again`,
  crashWritten: (member) => `${member} crashes, with what it was writing, and starts again`,
  propose: (member) => `${member} is asked for a write`,
  remove: (member, other) => `${member} is asked to remove ${other}`,
  snapshot: (member) => `${member} takes a snapshot`,
};

export function describeEvent(event: Event): string {
  return texts[kindOf(event)]((event >> 2) & 3, event & 3);
}

interface Sent {
  readonly message: Message;
  readonly turn: Turn;
}

interface UnderWay {
  readonly event: Event;
  readonly turn: Turn;
}

const ids: readonly bigint[] = [1n, 2n, 3n];

/** What every member has on its disk: the cluster has begun, and holds nothing. */
const beginning = {
  hardState: { term: 1, vote: 0n, commit: 1 },
  entries: [],
  snapshot: {
    metadata: { index: 1, term: 1, confState: { ...emptyConfState, voters: ids } },
    data: Buffer.from("0"),
  },
};

/** Three members, what is on its way between them, and nothing that happens by chance. */
export class SmallWorld {
  readonly #settings: WorldSettings;
  readonly #tripwire = new Tripwire();
  readonly #invariants = new RaftInvariants(0, this.#tripwire);
  readonly #members = new Map<bigint, ExploredMember>();
  /** What one member has sent to another, in order, as on a connection. */
  readonly #links = new Map<number, Sent[]>();
  #turns = 0;
  readonly #left: Record<keyof Bounds, number>;
  #proposed = 0;
  #failure: Error | undefined;

  /** A cluster whose members have begun, and of which nobody leads. */
  constructor(settings: WorldSettings) {
    this.#settings = settings;
    this.#left = { ...settings.bounds };
    this.#invariants.begins(beginning.snapshot.metadata);
    for (const id of ids) this.#start(id, { ...beginning });
    this.#settle();
  }

  #start(id: bigint, disk: SmallDisk): void {
    const send = (messages: readonly Message[]): void => {
      for (const message of messages)
        this.#links.get(linkOf(id, message.to))?.push({ message, turn: nextTurn() });
    };
    const nextTurn = (): Turn => ({ number: ++this.#turns, isLate: false });
    for (const other of ids) this.#links.set(linkOf(other, id), []);
    for (const other of ids) if (!this.#links.has(linkOf(id, other))) this.#links.set(linkOf(id, other), []);
    this.#members.set(
      id,
      new ExploredMember({
        ...{ id, disk, send, nextTurn, invariants: this.#invariants, settings: this.#settings },
      }),
    );
  }

  /** What can happen next, first what is expected to. */
  events(): Event[] {
    const underWay = this.#underWay();
    const events = underWay
      .filter((each) => overtakenBy(each, underWay).length <= this.#left.delays)
      .sort((left, right) => left.turn.number - right.turn.number)
      .map(({ event }) => event);
    const add = (kind: Kind, member: bigint, other?: bigint): void => {
      const bound = bounded[kind];
      if (bound === undefined || this.#left[bound] > 0) events.push(eventOf(kind, member, other));
    };
    for (const [id, member] of this.#members) {
      for (const other of ids) if (this.#link(other, id).length > 0) add("lose", id, other);
      add("timeOut", id);
      add("crash", id);
      if (member.writeTurns.length > 0) add("crashWritten", id);
      if (member.canTakeSnapshot) add("snapshot", id);
      if (!member.raw.isLeader) continue;
      add("propose", id);
      for (const other of ids) add("remove", id, other);
    }
    return events;
  }

  /** What comes by itself, some time: each connection's first message, each disk's first write, what each member applies. */
  #underWay(): UnderWay[] {
    const underWay: UnderWay[] = [];
    for (const [id, member] of this.#members) {
      const { writeTurns, applyTurn } = member;
      if (writeTurns[0] !== undefined) underWay.push({ event: eventOf("write", id), turn: writeTurns[0] });
      if (applyTurn !== undefined) underWay.push({ event: eventOf("apply", id), turn: applyTurn });
      for (const other of ids) {
        const sent = this.#link(other, id)[0];
        if (sent !== undefined) underWay.push({ event: eventOf("deliver", id, other), turn: sent.turn });
      }
    }
    return underWay;
  }

  #link(from: bigint, to: bigint): Sent[] {
    return this.#links.get(linkOf(from, to)) ?? [];
  }

  /** Resolves when all that follows from it by itself is done. */
  async perform(event: Event): Promise<void> {
    const id = BigInt((event >> 2) & 3);
    const other = BigInt(event & 3);
    const kind = kindOf(event);
    const bound = bounded[kind];
    if (bound !== undefined) this.#left[bound]--;
    else this.#overtake(event);
    try {
      this.#do(kind, id, other);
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
    const underWay = this.#underWay();
    const next = underWay.find((each) => each.event === event) as UnderWay;
    for (const { turn } of overtakenBy(next, underWay)) {
      turn.isLate = true;
      this.#left.delays--;
    }
  }

  #do(kind: Kind, id: bigint, other: bigint): void {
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
    }
  }

  #settle(): void {
    for (const member of this.#members.values()) while (member.work());
  }

  /** What must never be, and is. */
  get broken(): string | undefined {
    const failures = [...this.#members.values()].map(({ failure }) => failure);
    const first = this.#tripwire.broken ?? this.#failure ?? failures.find((failure) => failure !== undefined);
    return first?.message;
  }

  /** Tells this state from others: what members and connections hold, and in which order it began. */
  get key(): number {
    const links = [...this.#links].map(
      ([link, sent]) => `${link}:${sent.map(({ message }) => messageText(message))}`,
    );
    const members = [...this.#members.values()].map((member) => member.describe());
    const turns = [
      ...[...this.#links].flatMap(([link, sent]) => sent.map(({ turn }) => ({ turn, of: link }))),
      ...[...this.#members].flatMap(([id, { writeTurns, applyTurn }]) => [
        ...writeTurns.map((turn) => ({ turn, of: Number(id) })),
        ...(applyTurn === undefined ? [] : [{ turn: applyTurn, of: -Number(id) }]),
      ]),
    ];
    const order = turns
      .sort((left, right) => left.turn.number - right.turn.number)
      .map(({ turn, of }) => `${of}${turn.isLate}`);
    const text = [
      ...members,
      ...links,
      order,
      ...Object.values(this.#left),
      this.#invariants.committedMax,
    ].join("|");
    return hashText(text) * 0x20_0000 + (hashText(text, 0x9e37_79b9) & 0x1f_ffff);
  }
}

/** What began earlier and is expected to come earlier. */
function overtakenBy({ turn }: UnderWay, underWay: readonly UnderWay[]): UnderWay[] {
  if (turn.isLate) return [];
  return underWay.filter((other) => !other.turn.isLate && other.turn.number < turn.number);
}

function linkOf(from: bigint, to: bigint): number {
  return Number(from) * 4 + Number(to);
}
