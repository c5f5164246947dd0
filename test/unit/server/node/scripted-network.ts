/** A fake PeerNetwork with which a test plays the peers of one real member. */

import type { Clock } from "../../../../src/lib/clock.ts";
import type { Peer, PeerHandler, PeerNetwork } from "../../../../src/server/node/index.ts";
import { type Message, type MessageType, messageType } from "../../../../src/server/raft/index.ts";
import { clusterVersionKnown, type StateSnapshot } from "../../../../src/server/state/index.ts";

/** Returns a Raft message with zero values for all fields that are not given. */
export function message(fields: Partial<Message> & Pick<Message, "type">): Message {
  return {
    to: 0n,
    from: 0n,
    term: 0,
    logTerm: 0,
    index: 0,
    entries: [],
    commit: 0,
    reject: false,
    rejectHint: 0,
    readTerm: 0,
    context: new Uint8Array(0),
    hardState: undefined,
    snapshot: undefined,
    responses: [],
    ...fields,
  };
}

/**
 * Records everything that the member sends. While `isCooperative` is set, the peers also grant its votes and
 * acknowledge its appends and heartbeats.
 */
export class ScriptedNetwork implements PeerNetwork {
  readonly #clock: () => Clock;
  #handler: PeerHandler | undefined;
  isCooperative = true;
  /** Produces the peers' responses while `isCooperative` is set. */
  responseTo: (message: Message) => Message | undefined = responseTo;
  readonly sent: Message[] = [];
  readonly snapshots: Message[] = [];
  /** The calls to peers, apart from the periodic readings of their clocks. */
  readonly calls: { readonly peer: bigint; readonly method: string }[] = [];
  peers: readonly Peer[] = [];

  /** Creates the network. `clock` returns the member's current clock, which changes with each restart. */
  constructor(clock: () => Clock) {
    this.#clock = clock;
  }

  get handler(): PeerHandler {
    if (this.#handler === undefined) throw new Error("the network was not started");
    return this.#handler;
  }

  /** Returns the sent messages of the given type. */
  of(type: MessageType): Message[] {
    return this.sent.filter((each) => each.type === type);
  }

  start(handler: PeerHandler): void {
    this.#handler = handler;
  }

  setPeers(peers: readonly Peer[]): void {
    this.peers = peers;
  }

  send(messages: readonly Message[]): void {
    this.sent.push(...messages);
    if (!this.isCooperative) return;
    const responses = messages.flatMap((each) => this.responseTo(each) ?? []);
    if (responses.length > 0) this.#clock().defer(() => this.handler.receive(responses));
  }

  sendSnapshot(sent: Message, state: StateSnapshot): void {
    this.snapshots.push(sent);
    state.close();
  }

  callPeer(peer: bigint, method: string): Promise<Uint8Array> {
    if (method !== "wall-clock") this.calls.push({ peer, method });
    return new Promise(() => undefined);
  }

  connectedSinceMs(): number {
    return 0;
  }

  versionKnown(): number {
    return clusterVersionKnown;
  }

  async close(): Promise<void> {}
}

/**
 * Returns the positive response to a vote request, heartbeat or append, or undefined for any other message.
 */
export function responseTo({ type, to, from, term, index, entries, context }: Message): Message | undefined {
  const response = { to: from, from: to, term };
  if (type === messageType.preVote) return message({ type: messageType.preVoteResp, ...response });
  if (type === messageType.vote) return message({ type: messageType.voteResp, ...response });
  if (type === messageType.heartbeat)
    return message({ type: messageType.heartbeatResp, ...response, context });
  if (type !== messageType.app) return undefined;
  return message({ type: messageType.appResp, ...response, index: index + entries.length });
}
