/**
 * The socket-based implementation of `PeerNetwork`. It connects the parts of the peer transport: the
 * listeners, admission control, one link per peer, and snapshot transfer.
 */

import type { IncomingMessage } from "node:http";
import { assert } from "../../lib/assert.ts";
import { RequestError } from "../../lib/errors.ts";
import { remoteAddressOf } from "../../lib/remote-address.ts";
import { hexId } from "../../lib/text/format.ts";
import { certificateOf } from "../../tls/index.ts";
import type { Peer, PeerHandler, PeerNetwork, StopReason } from "../node/index.ts";
import { type Message, messageType } from "../raft/index.ts";
import type { StateSnapshot } from "../state/index.ts";
import { Admission, type Rejection } from "./admission/admission.ts";
import { credentialOf } from "./admission/certificate-check.ts";
import { Dialer } from "./http/dialer.ts";
import { decodeHandshake, encodeHandshake, type Handshake } from "./http/headers.ts";
import { textResponse } from "./http/responses.ts";
import { type PeerLimits, peerLimits } from "./limits.ts";
import { type AdmissionResult, PeerServer } from "./peer-server.ts";
import { SendScheduler } from "./snapshot/send-scheduler.ts";
import { SnapshotHandler } from "./snapshot/snapshot-handler.ts";
import { NOT_EXECUTED } from "./stream/calls.ts";
import { PeerLink } from "./stream/peer-link.ts";
import { isPeerMessageType } from "./stream/raft-messages.ts";
import type { PeerNetworkOptions } from "./types.ts";

/** A PeerNetwork that is listening on sockets. */
export interface SocketPeerNetwork extends PeerNetwork {
  /**
   * The bound addresses, in the order of `config.peers.listeners`. Each is HOST:PORT, [IPv6]:PORT or the path of a
   * Unix socket.
   */
  readonly addresses: readonly string[];
  readonly ports: readonly number[];
}

/**
 * Maximum number of distinct rejections of peer connections that are logged, so that a sender cannot flood
 * the log by inventing member ids.
 */
const REJECTIONS_LOGGED_MAX = 64;
const CLOSE_POLL_INTERVAL_MS = 5;

/**
 * Creates the peer network and opens its listeners. GET /version, /members and /health are served
 * immediately, but Raft traffic is only accepted after `start()`. If a listener cannot be opened, this closes
 * the others and rejects with the system error, such as EADDRINUSE.
 */
export async function createPeerNetwork(options: PeerNetworkOptions): Promise<SocketPeerNetwork> {
  const network = new Network(options);
  await network.listen();
  return network;
}

class Network implements SocketPeerNetwork {
  readonly #options: PeerNetworkOptions;
  readonly #limits: PeerLimits;
  readonly #dialer: Dialer;
  readonly #server: PeerServer;
  readonly #admission: Admission;
  readonly #snapshotHandler: SnapshotHandler;
  readonly #snapshots: SendScheduler;
  /**
   * The link to each known member and to each provisional peer (a connected peer that is not in the local
   * membership yet).
   */
  readonly #links = new Map<bigint, PeerLink>();
  readonly #rejectionsLogged = new Set<string>();
  #handler: PeerHandler | undefined;
  #markerWritten: Promise<void> | undefined;
  #closing: Promise<void> | undefined;
  ports: readonly number[] = [];
  addresses: readonly string[] = [];

  constructor(options: PeerNetworkOptions) {
    const { identity, tls, clock, prng, log, metrics } = options;
    const limits = { ...peerLimits, ...options.limits };
    this.#options = options;
    this.#limits = limits;
    this.#admission = new Admission({
      ...options,
      limits,
      hasPeerTls: tls !== undefined,
      process: `${prng.below(0x4000_0000).toString(36)}-${prng.below(0x4000_0000).toString(36)}`,
      silenceMs: (peer) => this.#links.get(peer)?.silenceMs,
    });
    this.#dialer = new Dialer(tls);
    this.#snapshotHandler = new SnapshotHandler({ self: identity.memberId, clock, limits, log, metrics });
    this.#snapshots = new SendScheduler({
      dialer: this.#dialer,
      clock,
      limits,
      log,
      metrics,
      headersFor: (peer) => encodeHandshake(this.#admission.handshakeFor(peer)),
      onEnd: (peer, succeeded) => this.#handler?.snapshotSent(peer, succeeded),
    });
    this.#server = new PeerServer({
      ...options,
      member: options,
      limits,
      admit: (request) => this.#admit(request),
      onStream: (from, upgraded) => this.#linkTo(from).attach(upgraded),
      onSnapshot: (from, request, response) =>
        void this.#snapshotHandler.serve(this.#requireHandler(), from, request, response),
    });
  }

  async listen(): Promise<void> {
    const { listeners } = this.#options.config.peers;
    this.ports = await this.#server.listen(listeners);
    this.addresses = listeners.map(
      ({ host, path }, i) => path ?? `${host.includes(":") ? `[${host}]` : host}:${this.ports[i]}`,
    );
  }

  start(handler: PeerHandler): void {
    assert(this.#handler === undefined, "the transport for messages between members was started twice");
    this.#handler = handler;
    if (this.#closing !== undefined) return;
    for (const link of this.#links.values()) link.start();
  }

  setPeers(peers: readonly Peer[]): void {
    if (this.#closing !== undefined) return;
    const others = peers.filter(({ id }) => id !== this.#options.identity.memberId);
    const ids = others.map(({ id }) => id);
    for (const id of this.#admission.setPeers(ids)) this.#drop(id);
    for (const { id, peerUrls } of others) {
      if (!this.#admission.isKnown(id)) continue;
      const link = this.#linkTo(id);
      link.setUrls(peerUrls);
      if (this.#handler !== undefined) link.start();
    }
    this.#options.metrics.setKnown(ids);
  }

  send(messages: readonly Message[]): void {
    for (const message of messages) {
      assert(
        isPeerMessageType(message.type) && message.type !== messageType.snap,
        "a snapshot or a Raft message for local use only was passed to the peer transport as an ordinary message",
      );
      const link = this.#links.get(message.to);
      if (link === undefined) this.#reportUnknownPeer(message.to);
      else link.send(message);
    }
  }

  sendSnapshot(message: Message, state: StateSnapshot, contentBytes = 0): void {
    assert(
      message.type === messageType.snap,
      "the peer transport was asked to send a snapshot with a Raft message whose type is not MsgSnap",
    );
    const link = this.#closing === undefined ? this.#links.get(message.to) : undefined;
    // A peer that does not support the cluster version would install the snapshot and then crash on the
    // entries that follow it.
    const isTooOld = (link?.versionKnown ?? 0) < this.#options.status().clusterVersion;
    this.#snapshots.send(message, state, contentBytes, isTooOld ? undefined : link?.urls);
  }

  callPeer(peer: bigint, method: string, body: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
    assert(
      method !== "",
      "cannot send an RPC to a peer with an empty method name: the peer would mistake it for a response",
    );
    if (this.#closing !== undefined) return Promise.reject(new RequestError("stopped"));
    return (
      this.#links.get(peer)?.call(method, body, timeoutMs) ?? Promise.reject(new RequestError(NOT_EXECUTED))
    );
  }

  connectedSinceMs(peer: bigint): number | undefined {
    return this.#links.get(peer)?.connectedSinceMs;
  }

  versionKnown(peer: bigint): number | undefined {
    return this.#links.get(peer)?.versionKnown;
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    const { clock } = this.#options;
    const { closeGraceMs } = this.#limits;
    const links = [...this.#links.values()];
    const deadlineMs = clock.nowMs() + closeGraceMs;
    for (const link of links) link.end("stopped");
    this.#snapshotHandler.abort(() => true, "this member is shutting down");
    await Promise.all([
      this.#snapshots.close("this member is shutting down"),
      this.#server.close(closeGraceMs),
    ]);
    // Wait for the peers to close the connections, which they do once they have read everything that was
    // queued.
    while (clock.nowMs() < deadlineMs && links.some((link) => link.silenceMs !== undefined))
      await new Promise<void>((resolve) => clock.after(CLOSE_POLL_INTERVAL_MS, resolve));
    for (const link of links) link.close("this member is shutting down");
    this.#links.clear();
  }

  /**
   * Returns the object that manages this member's connections to the given peer. Creates the object if it
   * does not exist yet.
   */
  #linkTo(peer: bigint): PeerLink {
    const { clock, prng, log, metrics, identity } = this.#options;
    const link =
      this.#links.get(peer) ??
      new PeerLink({
        peer,
        self: identity.memberId,
        clock,
        prng,
        log,
        metrics,
        admission: this.#admission,
        dialer: this.#dialer,
        limits: this.#limits,
        handler: () => this.#handler,
        onConnected: () => this.#snapshots.resetBackoff(peer),
      });
    this.#links.set(peer, link);
    return link;
  }

  #drop(id: bigint): void {
    const link = this.#links.get(id);
    this.#links.delete(id);
    // The peer may have forwarded its own removal, and the response to that call is sent later in this iteration.
    // Closing at once would reset the connection if the peer is still sending, and it would not read the response.
    const { clock } = this.#options;
    clock.defer(() => link?.end());
    clock.after(this.#limits.closeGraceMs, () => link?.close("the peer is no longer a member"));
    this.#snapshots.abort(id, "the peer is no longer a member");
    this.#snapshotHandler.abort((peer) => peer === id, "the sender is no longer a member");
  }

  #admit(request: IncomingMessage): AdmissionResult {
    if (this.#handler === undefined || this.#closing !== undefined)
      return { rejection: textResponse(503, "this member is starting or stopping") };
    const { tls, status } = this.#options;
    const handshake = decodeHandshake(request.headers);
    const { from } = handshake;
    const link = this.#links.get(from);
    const name =
      status()
        .members()
        .find(({ id }) => id === from)?.name ?? "";
    const claimed = { name, peerUrls: link?.verifiedUrls ?? [] };
    const certificate = certificateOf(request.socket);
    const credential = credentialOf(tls, certificate, claimed);
    const verdict = this.#admission.checkRequest(handshake, credential, certificate?.fingerprint256);
    if (!verdict.isAdmitted) {
      this.#logRejection(verdict, handshake, request);
      if (verdict.stop !== undefined) void this.#stop(verdict.stop);
      const headers = encodeHandshake(this.#admission.handshakeFor(from, verdict));
      return { rejection: textResponse(verdict.status, verdict.message, headers) };
    }
    if (verdict.replacesProcess)
      link?.disconnect("the peer has restarted, so the connections to its old process are closed");
    link?.announce(verdict.announcedUrls);
    // Drop the links to provisional peers that no longer have a connection.
    for (const [id, each] of this.#links)
      if (!this.#admission.isKnown(id) && each.silenceMs === undefined) this.#links.delete(id);
    return { from, headers: encodeHandshake(this.#admission.handshakeFor(from)) };
  }

  #logRejection({ rule, message }: Rejection, { from, peerUrls }: Handshake, request: IncomingMessage): void {
    const key = `${rule} ${from}`;
    if (this.#rejectionsLogged.has(key) || this.#rejectionsLogged.size >= REJECTIONS_LOGGED_MAX) return;
    this.#rejectionsLogged.add(key);
    this.#options.log.warn("rejected a peer connection", {
      peer: hexId(from),
      peerUrls: peerUrls.join(","),
      remoteAddress: remoteAddressOf(request.socket) ?? "",
      rule,
      reason: message,
    });
  }

  async #stop(reason: StopReason): Promise<void> {
    if (reason.kind === "superseded") {
      this.#markerWritten ??= this.#options.markSuperseded?.();
      await this.#markerWritten;
    }
    this.#requireHandler().mustStop(reason);
  }

  /**
   * Reports that a Raft message could not be sent because its recipient is not a known peer. Raft is notified
   * asynchronously, because it may react by sending another message.
   */
  #reportUnknownPeer(peer: bigint): void {
    if (this.#closing !== undefined) return;
    this.#options.metrics.of(peer).sendFailures.value++;
    this.#options.clock.defer(() => this.#handler?.unreachable(peer));
  }

  #requireHandler(): PeerHandler {
    assert(
      this.#handler !== undefined,
      "the peer transport cannot deliver an event to this member yet: start() has not been called",
    );
    return this.#handler;
  }
}
