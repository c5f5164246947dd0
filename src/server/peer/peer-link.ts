import type { IncomingHttpHeaders, OutgoingHttpHeaders } from "node:http";
import type { Clock } from "../../lib/clock.ts";
import type { Log } from "../../lib/log.ts";
import type { Prng } from "../../lib/prng.ts";
import type { Peer } from "../node/index.ts";
import { type Message, messageType } from "../raft/index.ts";
import type { Dialer } from "./dialer.ts";
import { hexId, UNSETTLED_TEXT } from "./headers.ts";
import type { IncomingStream } from "./incoming-stream.ts";
import type { PeerLimits } from "./limits.ts";
import { OutgoingStream } from "./outgoing-stream.ts";
import { type Channel, channels, type PeerObserver } from "./types.ts";

export interface PeerLinkOptions {
  readonly peer: Peer;
  readonly self: bigint;
  readonly flaggedUrl: () => string | undefined;
  readonly dialer: Dialer;
  readonly headers: () => OutgoingHttpHeaders;
  readonly clusterVersion: () => number;
  readonly objectionTo: (headers: IncomingHttpHeaders, isAdvertised: boolean) => string | undefined;
  readonly clock: Clock;
  readonly prng: Prng;
  readonly limits: PeerLimits;
  readonly log: Log;
  readonly observer: PeerObserver;
  /** Never called from within `send`: what is told may send again. */
  readonly onUnreachable: () => void;
  /** There was no connection, and there is one. */
  readonly onConnected: () => void;
  /** A stream has begun or ended. */
  readonly onStreams: () => void;
  readonly onMessages: (messages: readonly Message[]) => void;
  readonly onGone: () => void;
  readonly onRemoved: () => void;
}

/**
 * The way to one peer: two streams, what is said of them in the log and in metrics, and who is told of losses. While a
 * stream has no connection, its messages go on the one of the same kind that the peer has dialled, if that takes them:
 * an address that has changed, or a wall between, may let connections through in one direction only.
 */
export class PeerLink {
  readonly id: bigint;
  readonly #options: PeerLinkOptions;
  readonly #streams: Readonly<Record<Channel, OutgoingStream>>;
  /** Those that the peer has dialled and takes messages on. */
  readonly #dialledHere = new Map<Channel, IncomingStream>();
  #advertised: readonly string[];
  #isConnected = false;
  #isClosed = false;
  /** Failures that the log has heard of since the last connection. */
  readonly #said = new Set<string>();
  #isUnreachableDue = false;
  #unreachableToldMs = Number.NEGATIVE_INFINITY;

  constructor(options: PeerLinkOptions) {
    this.#options = options;
    this.id = options.peer.id;
    this.#advertised = options.peer.peerUrls;
    this.#streams = { urgent: this.#createStream("urgent"), bulk: this.#createStream("bulk") };
  }

  /** Where the peer may be found: where it is reached now comes first. */
  get urls(): readonly string[] {
    const { connectedUrl, urls } = this.#streams.urgent;
    return connectedUrl === undefined ? urls : [connectedUrl, ...urls.filter((url) => url !== connectedUrl)];
  }

  /** Since when messages of both kinds have had a way without a break. */
  get connectedSinceMs(): number | undefined {
    const urgent = this.#sinceMs("urgent");
    const bulk = this.#sinceMs("bulk");
    return urgent === undefined || bulk === undefined ? undefined : Math.max(urgent, bulk);
  }

  /** When the peer was heard last on connections that this member has dialled. */
  get heardMs(): number {
    return Math.max(...channels.map((channel) => this.#streams[channel].heardMs ?? Number.NEGATIVE_INFINITY));
  }

  /** For how many kinds of messages there is a way. */
  get streamCount(): number {
    return channels.filter((channel) => this.#sinceMs(channel) !== undefined).length;
  }

  #sinceMs(channel: Channel): number | undefined {
    const ways = [this.#streams[channel].connectedSinceMs, this.#dialledHere.get(channel)?.sinceMs];
    const since = ways.filter((sinceMs) => sinceMs !== undefined);
    return since.length === 0 ? undefined : Math.min(...since);
  }

  /** PeerNetwork.versionKnown. After a restart of the peer the streams may end at different processes for a while. */
  get versionKnown(): number | undefined {
    const [urgent, bulk] = channels.map(
      (channel) => this.#streams[channel].versionKnown ?? this.#dialledHere.get(channel)?.versionKnown,
    );
    return urgent === undefined || bulk === undefined ? undefined : Math.min(urgent, bulk);
  }

  /** Where this member reached the peer; undefined while it does not. */
  get dialledUrl(): string | undefined {
    return this.#streams.urgent.connectedUrl;
  }

  /** Whether nothing waits to leave for the peer. */
  get isIdle(): boolean {
    return channels.every((channel) => this.#streams[channel].isIdle);
  }

  start(): void {
    for (const channel of channels) this.#streams[channel].start();
  }

  send(message: Message): void {
    const channel = channelOf(message);
    const own = this.#streams[channel];
    const way = own.connectedSinceMs === undefined ? this.#dialledHere.get(channel) : own;
    if (way?.send(message) === true) return;
    if (message.type === messageType.heartbeat) this.#options.observer.heartbeatFailed(this.id);
    this.dropped();
  }

  /** The peer has dialled a stream on which it takes messages. */
  attach(channel: Channel, stream: IncomingStream): void {
    this.#dialledHere.set(channel, stream);
    this.#connectionChanged(() =>
      this.#options.log.info("connected to peer", { peer: hexId(this.id), stream: channel, by: "the peer" }),
    );
  }

  /** That stream is over. */
  detach(channel: Channel, stream: IncomingStream): void {
    if (this.#dialledHere.get(channel) !== stream) return;
    this.#dialledHere.delete(channel);
    if (this.#streams[channel].connectedSinceMs !== undefined) return;
    const fields = { peer: hexId(this.id), stream: channel, by: "the peer" };
    this.#connectionChanged(() => this.#options.log.warn("lost the connection to peer", fields));
    if (!this.#isClosed) this.#unreachable();
  }

  /** A message that fits in no frame was dropped. */
  oversized(channel: Channel, message: Message): void {
    this.#options.log.error("a message is too large for any frame and was dropped", {
      peer: hexId(this.id),
      stream: channel,
      type: message.type,
      entries: message.entries.length,
    });
    this.dropped();
  }

  setUrls(urls: readonly string[]): void {
    const known = this.#advertised;
    if (urls.length === known.length && urls.every((url, i) => url === known[i])) return;
    this.#advertised = urls;
    this.#said.clear();
    for (const channel of channels) this.#streams[channel].setUrls(urls);
  }

  /** Lets what is queued leave; `close` does the rest. */
  end(): void {
    this.#isClosed = true;
    for (const channel of channels) this.#streams[channel].end();
  }

  /** Ends the connections that this member has dialled; it dials again. */
  reset(reason: string): void {
    for (const channel of channels) this.#streams[channel].reset(reason);
  }

  close(): void {
    this.#isClosed = true;
    this.#dialledHere.clear();
    for (const channel of channels) this.#streams[channel].destroy();
    this.#connectionChanged(() => {});
  }

  #createStream(channel: Channel): OutgoingStream {
    const { peer, self, flaggedUrl, dialer, headers, clusterVersion, objectionTo } = this.#options;
    const { clock, prng, limits } = this.#options;
    const { log, observer, onMessages, onGone, onRemoved } = this.#options;
    const fields = { peer: hexId(peer.id), stream: channel };
    return new OutgoingStream({
      channel,
      peer: peer.id,
      self,
      urls: peer.peerUrls,
      flaggedUrl,
      dialer,
      headers,
      clusterVersion,
      objectionTo,
      clock,
      prng,
      limits,
      sink: {
        connected: (url) => this.#connectionChanged(() => log.info("connected to peer", { ...fields, url })),
        lost: (url, reason) => {
          this.#connectionChanged(() => log.warn("lost the connection to peer", { ...fields, url, reason }));
          if (!this.#isClosed) this.#unreachable();
        },
        refused: (url, reason) => this.#sayOnce(`${url} ${reason}`, { ...fields, url, reason }),
        gone: () => {
          if (!this.#isClosed) onGone();
        },
        removed: onRemoved,
        sent: (bytes) => observer.sent(peer.id, bytes),
        received: (messages, bytes) => {
          observer.received(peer.id, bytes);
          if (!this.#isClosed) onMessages(messages);
        },
        violated: () => observer.receiveFailed(peer.id),
        oversized: (message) => this.oversized(channel, message),
        // Behind entries, the answer would tell how long those take.
        roundTrip: (durationMs) => {
          if (channel === "urgent") observer.roundTrip(peer.id, durationMs);
        },
      },
    });
  }

  #connectionChanged(say: () => void): void {
    const { observer, onConnected, onStreams } = this.#options;
    onStreams();
    const isConnected = this.connectedSinceMs !== undefined;
    this.#unreachableToldMs = Number.NEGATIVE_INFINITY;
    if (isConnected === this.#isConnected) return;
    this.#isConnected = isConnected;
    if (isConnected) {
      this.#said.clear();
      observer.connected(this.id);
      onConnected();
    } else observer.disconnected(this.id);
    if (!this.#isClosed) say();
  }

  /** Retries are many, reasons are few. */
  #sayOnce(reason: string, fields: Readonly<Record<string, unknown>>): void {
    // That is over in a moment, at each start of a peer.
    if (reason.endsWith(UNSETTLED_TEXT)) return;
    if (this.#said.size >= 16 || this.#said.has(reason)) return;
    this.#said.add(reason);
    this.#options.log.warn("cannot connect to peer; trying again", fields);
  }

  /** A message could not leave. */
  dropped(): void {
    this.#options.observer.sendFailed(this.id);
    this.#unreachable();
  }

  #unreachable(): void {
    const { clock, limits, onUnreachable } = this.#options;
    if (this.#isUnreachableDue) return;
    if (clock.nowMs() - this.#unreachableToldMs < limits.unreachableIntervalMs) return;
    this.#isUnreachableDue = true;
    clock.defer(() => {
      this.#isUnreachableDue = false;
      this.#unreachableToldMs = clock.nowMs();
      if (!this.#isClosed) onUnreachable();
    });
  }
}

/**
 * All of the log on one stream, the empty appends too: one that overtook entries would be taken for a gap. Everything
 * else is small and in a hurry.
 */
function channelOf(message: Message): Channel {
  return message.type === messageType.app || message.type === messageType.prop ? "bulk" : "urgent";
}
