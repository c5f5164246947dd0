/** Fixtures for the contract tests of `PeerNetwork`: a recording handler and builders for messages and snapshots. */

import type { Peer, PeerHandler, PeerNetwork, StopReason } from "../../src/server/node/index.ts";
import {
  type Entry,
  emptyConfState,
  type Message,
  type MessageType,
  messageType,
} from "../../src/server/raft/index.ts";
import type { StateSnapshot } from "../../src/server/state/index.ts";

/** The environment in which the suite runs the networks under test. */
export interface PeerNetworkFixture {
  /**
   * Creates the network of member `id`, not started and without peers. Reusing an id simulates a restart of
   * that member.
   */
  create(id: bigint): Promise<PeerNetwork>;
  /** Returns the address of a member that has been created. */
  peer(id: bigint): Peer;
  /** Returns the same member with an address on which nothing listens. */
  movedPeer(id: bigint): Peer;
  /** Advances time until `isMet` returns true. On timeout, rejects with an error that mentions `what`. */
  until(isMet: () => boolean, what: string): Promise<unknown>;
  /** Advances time by `durationMs`. */
  pass(durationMs: number): Promise<void>;
  /** Makes member `by` regard member `id` as removed from now on. */
  markRemoved(by: bigint, id: bigint): void;
  /** Maximum number of snapshot bytes that the sender may produce ahead of the receiver. */
  readonly snapshotBytesAheadMax: number;
  close(): Promise<void>;
}

export interface MemberUnderTest {
  readonly id: bigint;
  readonly network: PeerNetwork;
  readonly handler: SuiteHandler;
}

export class SuiteHandler implements PeerHandler {
  readonly messages: Message[] = [];
  readonly unreachables: bigint[] = [];
  readonly gonePeers: bigint[] = [];
  readonly sent: { peer: bigint; succeeded: boolean }[] = [];
  removals = 0;
  onSnapshot: PeerHandler["receiveSnapshot"] = async (_message, chunks) => {
    for await (const _ of chunks);
  };
  onCall: PeerHandler["handleCall"] = async () => Buffer.alloc(0);

  receive(messages: readonly Message[]): void {
    this.messages.push(...messages);
  }
  receiveSnapshot(message: Message, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    return this.onSnapshot(message, chunks);
  }
  peerExited(peer: bigint): void {
    this.gonePeers.push(peer);
  }

  unreachable(peer: bigint): void {
    this.unreachables.push(peer);
  }
  snapshotSent(peer: bigint, succeeded: boolean): void {
    this.sent.push({ peer, succeeded });
  }
  handleCall(from: bigint, method: string, body: Uint8Array): Promise<Uint8Array> {
    return this.onCall(from, method, body);
  }
  mustStop({ kind }: StopReason): void {
    if (kind === "removed") this.removals++;
  }
}

export const nothing = Buffer.alloc(0);

export function messageOf(
  type: MessageType,
  from: bigint,
  to: bigint,
  fields: Partial<Omit<Message, "type" | "from" | "to">> = {},
): Message {
  return {
    type,
    from,
    to,
    term: 1,
    logTerm: 0,
    index: 0,
    entries: [],
    commit: 0,
    reject: false,
    rejectHint: 0,
    readTerm: 0,
    context: nothing,
    hardState: undefined,
    snapshot: undefined,
    responses: [],
    ...fields,
  };
}

export function snapshotOf(from: bigint, to: bigint, term = 3): Message {
  const metadata = { confState: { ...emptyConfState, voters: [from, to] }, index: 9, term };
  return messageOf(messageType.snap, from, to, { term, snapshot: { metadata, data: nothing } });
}

export class CountedState implements StateSnapshot {
  readonly chunks: Iterable<Buffer>;
  closes = 0;

  constructor(chunks: Iterable<Buffer>) {
    this.chunks = chunks;
  }

  close(): void {
    this.closes++;
  }
}

export function entry(index: number, data: Buffer): Entry {
  return { term: 1, index, type: 0, data };
}

/** Converts a message to plain JSON values, so that a Buffer and a Uint8Array compare as equal. */
export function plain(message: Message): unknown {
  return JSON.parse(
    JSON.stringify(message, (_key, value: unknown) => {
      if (typeof value === "bigint") return String(value);
      if (value instanceof Uint8Array) return Buffer.from(value).toString("hex");
      if (isBufferJson(value)) return Buffer.from(value.data).toString("hex");
      return value;
    }),
  );
}

function isBufferJson(value: unknown): value is { readonly data: number[] } {
  return typeof value === "object" && value !== null && "type" in value && value.type === "Buffer";
}
