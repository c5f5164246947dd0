import type { IncomingMessage } from "node:http";
import { assert } from "../../lib/assert.ts";
import { RequestError } from "../../lib/errors.ts";
import { certificateOf } from "../../tls/index.ts";
import type { Peer, PeerHandler, PeerNetwork, StopReason } from "../node/index.ts";
import { type Message, messageType } from "../raft/index.ts";
import type { StateSnapshot } from "../state/index.ts";
import { Admission, type Rejection } from "./admission/admission.ts";
import { credentialOf } from "./admission/certificate-check.ts";
import { Dialer } from "./http/dialer.ts";
import { decodeHandshake, encodeHandshake, type Handshake, hexId } from "./http/headers.ts";
import { textAnswer } from "./http/responses.ts";
import { type PeerLimits, peerLimits } from "./limits.ts";
import { type AdmissionResult, PeerServer } from "./peer-server.ts";
import { SnapshotSends } from "./snapshot/send-scheduler.ts";
import { SnapshotDoor } from "./snapshot/snapshot-handler.ts";
import { NOT_EXECUTED } from "./stream/calls.ts";
import { isTravelling } from "./stream/message-codec.ts";
import { PeerLink } from "./stream/peer-link.ts";
import type { PeerNetworkOptions } from "./types.ts";

/** A network over sockets, listening. */
export interface SocketPeerNetwork extends PeerNetwork {
  /** HOST:PORT, [IPv6]:PORT or the path of a unix socket, in the order of `listen`, with the ports in use. */
  readonly addresses: readonly string[];
  readonly ports: readonly number[];
}

/** Maximum number of distinct rejections that are logged, so that invented ids cannot fill the log. */
const REJECTIONS_LOGGED_MAX = 64;
const CLOSE_POLL_INTERVAL_MS = 5;

/**
 * Opens the peer listeners. GET /version, /members and /health answer from now on; peer traffic waits for start().
 * Rejects with the system's error (EADDRINUSE and the like), nothing left open.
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
  readonly #snapshotDoor: SnapshotDoor;
  readonly #snapshots: SnapshotSends;
  /** Links to known members, and to provisional peers, which are never dialled. */
  readonly #links = new Map<bigint, PeerLink>();
  readonly #rejectionsLogged = new Set<string>();
  #handler: PeerHandler | undefined;
  #marking: Promise<void> | undefined;
  #closing: Promise<void> | undefined;
  ports: readonly number[] = [];
  addresses: readonly string[] = [];

  constructor(options: PeerNetworkOptions) {
    const { identity, tls, clock, prng, log, observer } = options;
    const limits = { ...peerLimits, ...options.limits };
    this.#options = options;
    this.#limits = limits;
    this.#admission = new Admission({
      ...{ ...options, limits, hasPeerTls: tls !== undefined },
      process: `${prng.below(0x4000_0000).toString(36)}-${prng.below(0x4000_0000).toString(36)}`,
      silenceMs: (peer) => this.#links.get(peer)?.silenceMs,
    });
    this.#dialer = new Dialer(tls);
    this.#snapshotDoor = new SnapshotDoor({ self: identity.memberId, clock, limits, log, observer });
    this.#snapshots = new SnapshotSends({
      ...{ dialer: this.#dialer, clock, limits, log, observer },
      headersFor: (peer) => encodeHandshake(this.#admission.handshakeFor(peer)),
      onEnd: (peer, succeeded) => this.#handler?.snapshotSent(peer, succeeded),
    });
    this.#server = new PeerServer({
      ...{ ...options, limits },
      admit: (request) => this.#admit(request),
      onStream: (from, upgraded) => this.#linkTo(from).attach(upgraded),
      onSnapshot: (from, request, response) =>
        void this.#snapshotDoor.serve(this.#started(), from, request, response),
    });
  }

  async listen(): Promise<void> {
    const { listen } = this.#options;
    this.ports = await this.#server.listen(listen);
    this.#warnOfStrangers();
    this.addresses = listen.map(
      ({ host, path }, i) => path ?? `${host.includes(":") ? `[${host}]` : host}:${this.ports[i]}`,
    );
  }

  /** Who is a member is only said, not proven, where no certificate is asked for. */
  #warnOfStrangers(): void {
    const { listen, tls, log } = this.#options;
    const open = listen.filter(
      ({ host, isTls }) => !isOwnHost(host) && !(isTls && tls?.rules.isClientCertRequired === true),
    );
    if (open.length === 0) return;
    log.warn(
      "whoever reaches the peer port can speak for a member; let only members reach it, or ask for certificates",
      {
        listen: open.map(({ host, port }) => `${host}:${port}`).join(","),
        flags: "--peer-cert-file, --peer-key-file, --peer-trusted-ca-file",
      },
    );
  }

  start(handler: PeerHandler): void {
    assert(this.#handler === undefined, "a network is started once");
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
    this.#options.observer.known(ids);
  }

  send(messages: readonly Message[]): void {
    for (const message of messages) {
      assert(
        isTravelling(message.type) && message.type !== messageType.snap,
        "local messages stay here, and snapshots go by sendSnapshot",
      );
      const link = this.#links.get(message.to);
      if (link === undefined) this.#tellUnknown(message.to);
      else link.send(message);
    }
  }

  sendSnapshot(message: Message, state: StateSnapshot, contentBytes = 0): void {
    assert(message.type === messageType.snap, "a snapshot goes with a snapshot message");
    const link = this.#closing === undefined ? this.#links.get(message.to) : undefined;
    // It would take the state, and end at what comes behind it in the log.
    const isTooOld = (link?.versionKnown ?? 0) < this.#options.status().clusterVersion;
    this.#snapshots.send(message, state, contentBytes, isTooOld ? undefined : link?.urls);
  }

  call(peer: bigint, method: string, body: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
    assert(method !== "", "a frame without a method is a response");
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
    for (const link of links) link.end();
    this.#snapshotDoor.abort(() => true, "this member is closing");
    await Promise.all([this.#snapshots.close("this member is closing"), this.#server.close(closeGraceMs)]);
    // A peer closes a connection once it has read everything that was queued.
    while (clock.nowMs() < deadlineMs && links.some((link) => link.silenceMs !== undefined))
      await new Promise<void>((resolve) => clock.after(CLOSE_POLL_INTERVAL_MS, resolve));
    for (const link of links) link.close("this member is closing");
    this.#links.clear();
  }

  /** Returns the link to the peer, and creates it if necessary. */
  #linkTo(peer: bigint): PeerLink {
    const { clock, prng, log, observer, identity } = this.#options;
    const link =
      this.#links.get(peer) ??
      new PeerLink({
        ...{ peer, self: identity.memberId, clock, prng, log, observer },
        ...{ admission: this.#admission, dialer: this.#dialer, limits: this.#limits },
        handler: () => this.#handler,
        onConnected: () => this.#snapshots.endPause(peer),
      });
    this.#links.set(peer, link);
    return link;
  }

  #drop(id: bigint): void {
    const link = this.#links.get(id);
    this.#links.delete(id);
    link?.close("the peer is no longer a member");
    this.#snapshots.abort(id, "the peer is no longer a member");
    this.#snapshotDoor.abort((peer) => peer === id, "the sender is no longer a member");
  }

  #admit(request: IncomingMessage): AdmissionResult {
    if (this.#handler === undefined || this.#closing !== undefined)
      return { rejection: textAnswer(503, "this member is starting or stopping") };
    const { tls, status } = this.#options;
    const handshake = decodeHandshake(request.headers);
    const { from } = handshake;
    const link = this.#links.get(from);
    const name =
      status()
        .members()
        .find(({ id }) => id === from)?.name ?? "";
    const claimed = { name, peerUrls: link?.verifiedUrls ?? [] };
    const verdict = this.#admission.checkRequest(
      handshake,
      credentialOf(tls, certificateOf(request.socket), claimed),
    );
    if (!verdict.isAdmitted) {
      this.#logRejection(verdict, handshake, request);
      if (verdict.stop !== undefined) void this.#stop(verdict.stop);
      const headers = encodeHandshake(this.#admission.handshakeFor(from, verdict));
      return { rejection: textAnswer(verdict.status, verdict.message, headers) };
    }
    if (verdict.replacesProcess) link?.disconnect("a new process has replaced the peer");
    link?.announce(verdict.announcedUrls);
    // The link to a provisional peer lasts only as long as its connections.
    for (const [id, each] of this.#links)
      if (!this.#admission.isKnown(id) && each.silenceMs === undefined) this.#links.delete(id);
    return { from, headers: encodeHandshake(this.#admission.handshakeFor(from)) };
  }

  #logRejection({ rule, message }: Rejection, { from, peerUrls }: Handshake, request: IncomingMessage): void {
    const key = `${rule} ${from}`;
    if (this.#rejectionsLogged.has(key) || this.#rejectionsLogged.size >= REJECTIONS_LOGGED_MAX) return;
    this.#rejectionsLogged.add(key);
    this.#options.log.warn("refused a request of another member", {
      ...{ peer: hexId(from), peerUrls: peerUrls.join(",") },
      ...{ remoteAddress: request.socket.remoteAddress ?? "", rule, reason: message },
    });
  }

  async #stop(reason: StopReason): Promise<void> {
    if (reason.kind === "superseded") {
      this.#marking ??= this.#options.markSuperseded?.();
      await this.#marking;
    }
    this.#started().mustStop(reason);
  }

  /** Not at once: what is told may send again. */
  #tellUnknown(peer: bigint): void {
    if (this.#closing !== undefined) return;
    this.#options.observer.sendFailed(peer);
    this.#options.clock.defer(() => this.#handler?.unreachable(peer));
  }

  #started(): PeerHandler {
    assert(this.#handler !== undefined, "nothing is admitted before the network is started");
    return this.#handler;
  }
}

function isOwnHost(host: string): boolean {
  return host === "localhost" || host === "::1" || /^127\.\d+\.\d+\.\d+$/.test(host);
}
