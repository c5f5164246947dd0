/** Manages the stream connections to one peer, and chooses the connection for each message. */

import type { Clock } from "../../../lib/clock.ts";
import { type ErrorName, RequestError } from "../../../lib/errors.ts";
import type { LogFields, Logger } from "../../../lib/logger.ts";
import type { Prng } from "../../../lib/prng.ts";
import { hexId } from "../../../lib/text/format.ts";
import type { PeerHandler } from "../../node/index.ts";
import { type Message, messageType } from "../../raft/index.ts";
import type { Admission } from "../admission/admission.ts";
import type { Dialer } from "../http/dialer.ts";
import { encodeHandshake, type Handshake } from "../http/headers.ts";
import type { PeerLimits } from "../limits.ts";
import type { PeerMetrics } from "../peer-metrics.ts";
import { type Channel, channels } from "../types.ts";
import { NOT_EXECUTED } from "./calls.ts";
import { PeerConnection, type UpgradedSocket } from "./connection.ts";
import { StreamDialer } from "./stream-dialer.ts";

/** Minimum interval between log lines about a peer's protocol violations. */
const VIOLATION_LOG_MS = 10_000;
/**
 * Maximum number of distinct connection errors that are logged for a peer. The count restarts when the peer
 * becomes connected or its URLs change.
 */
const ERRORS_LOGGED_MAX = 16;

export interface PeerLinkOptions {
  readonly peer: bigint;
  readonly self: bigint;
  readonly admission: Admission;
  readonly dialer: Dialer;
  readonly clock: Clock;
  readonly prng: Prng;
  readonly limits: PeerLimits;
  readonly log: Logger;
  readonly metrics: PeerMetrics;
  /**
   * Returns the callbacks that handle incoming peer messages and connection events. Returns undefined until
   * the peer transport has been started; no connection exists before then.
   */
  readonly handler: () => PeerHandler | undefined;
  /** Called once both connections to the peer are up: one for log entries and one for all other messages. */
  readonly onConnected: () => void;
}

/**
 * The connections to one peer. There are two channels: "bulk" for log entries and "urgent" for other
 * messages. Each channel can have one connection that this member dialled and one that the peer dialled.
 *
 * Outgoing traffic prefers the connection that this member dialled, and falls back to the other. The fallback
 * matters because an address change or a firewall may allow connections in one direction only.
 */
export class PeerLink {
  readonly #options: PeerLinkOptions;
  readonly #dialled = new Map<Channel, PeerConnection>();
  readonly #accepted = new Map<Channel, PeerConnection>();
  readonly #dialers = new Map<Channel, StreamDialer>();
  readonly #errorsLogged = new Set<string>();
  #memberUrls: readonly string[] = [];
  /**
   * The URL at which this member last reached the peer. It is tried first, because operators often register a
   * peer's new URL before the peer actually moves there.
   */
  #reachedUrls: readonly string[] = [];
  /**
   * Additional URLs at which to dial the peer. The peer reports them when it connects to this member. They
   * are recorded only if this member has no outgoing connection to the peer.
   */
  #announcedUrls: readonly string[] = [];
  #isConnected = false;
  #isClosed = false;
  #isUnreachableDue = false;
  #unreachableReportedMs = Number.NEGATIVE_INFINITY;
  #violationLoggedMs = Number.NEGATIVE_INFINITY;

  constructor(options: PeerLinkOptions) {
    this.#options = options;
  }

  /**
   * The URLs that are trusted to belong to the peer: the URL at which it was last reached, and its URLs in
   * the cluster's member list. URLs that the peer has merely announced when connecting are not included.
   */
  get verifiedUrls(): readonly string[] {
    return [...this.#reachedUrls, ...this.#memberUrls];
  }

  /** The peer's URLs in the order in which they are dialled, the most promising first. */
  get urls(): readonly string[] {
    return [...new Set([...this.verifiedUrls, ...this.#announcedUrls])];
  }

  /**
   * The time since which the peer has been fully connected, or undefined if it is not. That requires one
   * connection for log entries and one for all other messages.
   */
  get connectedSinceMs(): number | undefined {
    const sinceMs = (connection: PeerConnection | undefined): number => connection?.sinceMs ?? Infinity;
    const latestMs = Math.max(
      ...channels.map((each) =>
        Math.min(sinceMs(this.#dialled.get(each)), sinceMs(this.#accepted.get(each))),
      ),
    );
    return latestMs === Infinity ? undefined : latestMs;
  }

  /** Time since data last arrived from the peer, in milliseconds, or undefined if no connection is open. */
  get silenceMs(): number | undefined {
    const heardMs = this.#connections.map((connection) => connection.heardMs);
    return heardMs.length === 0 ? undefined : this.#options.clock.nowMs() - Math.max(...heardMs);
  }

  /** The newest cluster version that the peer supports, or undefined if it is not connected. */
  get versionKnown(): number | undefined {
    return this.#isConnected ? this.#connectionFor("bulk")?.versionKnown : undefined;
  }

  get #connections(): PeerConnection[] {
    return [...this.#dialled.values(), ...this.#accepted.values()];
  }

  #connectionFor(channel: Channel): PeerConnection | undefined {
    return this.#dialled.get(channel) ?? this.#accepted.get(channel);
  }

  /** Sets the peer's URLs according to the membership. Open connections are kept. */
  setUrls(urls: readonly string[]): void {
    if (urls.join() !== this.#memberUrls.join()) this.#errorsLogged.clear();
    this.#memberUrls = urls;
  }

  /**
   * Remembers the URLs that the peer announced in its handshake, as further addresses to dial. Does nothing
   * if this member already has an outgoing connection to the peer.
   */
  announce(urls: readonly string[]): void {
    if (this.#dialled.size === 0) this.#announcedUrls = urls.slice(0, this.#options.limits.announcedUrlsMax);
  }

  /**
   * Starts opening the two outgoing connections to the peer: one for log entries and one for all other
   * messages. Calling this again has no effect.
   */
  start(): void {
    if (this.#dialers.size > 0) return;
    const { peer, admission, dialer, clock, log, prng, limits, handler } = this.#options;
    for (const channel of channels) {
      const streamDialer = new StreamDialer({
        channel,
        dialer,
        clock,
        log,
        prng,
        limits,
        urls: () => this.urls,
        headers: () => encodeHandshake(admission.handshakeFor(peer)),
        checkResponse: (url, handshake, status) => this.#checkResponse(url, handshake, status),
        onConnected: (upgraded) => this.attach(upgraded),
        onFailed: (url, reason) => this.#logFailure(channel, url, reason),
        // A peer that still has a connection to this member is running, even if all its URLs refuse
        // connections.
        onGone: () => this.#accepted.size === 0 && handler()?.peerExited(peer),
      });
      this.#dialers.set(channel, streamDialer);
      streamDialer.start();
    }
  }

  send(message: Message): void {
    const { metrics, peer, clock } = this.#options;
    if (message.type === messageType.heartbeat) metrics.heartbeatSent(peer, message.term, clock.nowMs());
    if (this.#connectionFor(channelOf(message))?.send(message) === true) return;
    metrics.of(peer).sendFailures.value++;
    this.#reportUnreachable();
  }

  call(method: string, body: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
    const calls = this.#connectionFor("urgent")?.calls;
    return calls?.call(method, body, timeoutMs) ?? Promise.reject(new RequestError(NOT_EXECUTED));
  }

  /**
   * Starts using a socket to the peer that has passed the handshake. It replaces any earlier connection with
   * the same direction (incoming or outgoing) and the same kind of traffic (log entries or other messages).
   */
  attach(upgraded: UpgradedSocket): void {
    const { peer, self, clock, limits, log, metrics, handler } = this.#options;
    const { channel, url } = upgraded;
    const connections = url === undefined ? this.#accepted : this.#dialled;
    const fields = {
      peer: hexId(peer),
      stream: channel,
      ...(url === undefined ? { by: "the peer" } : { url }),
    };
    const connection: PeerConnection = new PeerConnection({
      ...upgraded,
      peer,
      self,
      clock,
      limits,
      log,
      metrics,
      handler: handler() as PeerHandler,
      onOversized: ({ type, entries }) => {
        log.error("dropped a Raft message that exceeds the frame limits", {
          ...fields,
          type,
          entries: entries.length,
        });
        metrics.of(peer).sendFailures.value++;
        this.#reportUnreachable();
      },
      onClosed: (reason, isViolation) => {
        const wasInUse = this.#connectionFor(channel) === connection;
        if (connections.get(channel) === connection) connections.delete(channel);
        if (isViolation) this.#reportViolation(reason);
        this.#connectionsChanged({ ...fields, reason });
        if (wasInUse) this.#reportUnreachable();
        if (url !== undefined) this.#dialers.get(channel)?.restart(connection.hasWorked);
      },
    });
    const previous = connections.get(channel);
    connections.set(channel, connection);
    previous?.close("the peer has opened a new connection that replaces this one");
    if (url !== undefined) [this.#reachedUrls, this.#announcedUrls] = [[url], []];
    this.#connectionsChanged(fields);
    connection.start();
  }

  /** Closes all connections to the peer. Dialling continues unless `end` or `close` was called. */
  disconnect(reason: string): void {
    for (const connection of this.#connections) connection.close(reason);
  }

  /** Stops dialling the peer, and lets the connections send what is queued. See `PeerConnection.end`. */
  end(error?: ErrorName): void {
    this.#stopDialling();
    for (const connection of this.#connections) connection.end(error);
  }

  /** Stops dialling the peer, and closes the connections immediately. */
  close(reason: string): void {
    this.#stopDialling();
    this.disconnect(reason);
  }

  #stopDialling(): void {
    this.#isClosed = true;
    for (const dialer of this.#dialers.values()) dialer.stop();
    this.#dialers.clear();
  }

  #checkResponse(url: string, handshake: Handshake, status: number): string | undefined {
    const { peer, admission, handler } = this.#options;
    const verdict = admission.checkResponse(peer, handshake, status, this.#memberUrls.includes(url));
    if (verdict?.isAdmitted === true) {
      if (verdict.replacesProcess)
        this.disconnect("the peer has restarted, so the connections to its old process are closed");
      return undefined;
    }
    if (verdict?.stop !== undefined) handler()?.mustStop(verdict.stop);
    return verdict?.message;
  }

  #connectionsChanged(fields: LogFields): void {
    const { peer, log, metrics, onConnected } = this.#options;
    const isConnected = this.connectedSinceMs !== undefined;
    this.#unreachableReportedMs = Number.NEGATIVE_INFINITY;
    if (isConnected === this.#isConnected) return;
    this.#isConnected = isConnected;
    if (isConnected) {
      this.#errorsLogged.clear();
      metrics.of(peer).active.value = 1;
      // Scripts that wrap etcd, such as those of the Bitnami image, wait for this exact text.
      log.info("established TCP streaming connection with remote peer", fields);
      onConnected();
    } else {
      metrics.of(peer).active.value = 0;
      metrics.of(peer).disconnections.value++;
      if (!this.#isClosed) log.warn("lost TCP streaming connection with remote peer", fields);
    }
  }

  #logFailure(stream: Channel, url: string, reason: string): void {
    const { log, peer } = this.#options;
    const key = `${url} ${reason}`;
    if (this.#errorsLogged.size >= ERRORS_LOGGED_MAX || this.#errorsLogged.has(key)) return;
    this.#errorsLogged.add(key);
    log.warn("cannot connect to peer; retrying", { peer: hexId(peer), stream, url, reason });
  }

  #reportViolation(reason: string): void {
    const { peer, log, metrics, clock } = this.#options;
    metrics.of(peer).receiveFailures.value++;
    if (clock.nowMs() - this.#violationLoggedMs < VIOLATION_LOG_MS) return;
    this.#violationLoggedMs = clock.nowMs();
    log.error("closed a peer stream after receiving corrupt or invalid data", { peer: hexId(peer), reason });
  }

  /**
   * Tells Raft that the peer is unreachable. Reports are rate-limited, except for the first one after a
   * connection opens or closes. Raft is called asynchronously, because it may react by sending another
   * message to the peer.
   */
  #reportUnreachable(): void {
    const { peer, clock, limits, handler } = this.#options;
    if (this.#isUnreachableDue || this.#isClosed) return;
    if (clock.nowMs() - this.#unreachableReportedMs < limits.unreachableIntervalMs) return;
    this.#isUnreachableDue = true;
    clock.defer(() => {
      this.#isUnreachableDue = false;
      this.#unreachableReportedMs = clock.nowMs();
      if (!this.#isClosed) handler()?.unreachable(peer);
    });
  }
}

/**
 * Chooses which of the two connections to a peer carries a Raft message. Appends and proposals use the "bulk"
 * connection. All other messages are small and use the "urgent" connection. Even an empty append uses "bulk",
 * so that it cannot overtake earlier entries.
 */
function channelOf(message: Message): Channel {
  return message.type === messageType.app || message.type === messageType.prop ? "bulk" : "urgent";
}
