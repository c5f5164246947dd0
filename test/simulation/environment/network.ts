/**
 * The simulated peer network. It implements `PeerNetwork` on virtual time and injects message loss,
 * duplication, reordering, delay and partitions.
 */

import type { Timer } from "../../../src/lib/clock.ts";
import { RequestError } from "../../../src/lib/errors.ts";
import type { Peer, PeerHandler, PeerNetwork } from "../../../src/server/node/peer-network.ts";
import type { Admission } from "../../../src/server/peer/admission/admission.ts";
import type { ClusterMembers } from "../../../src/server/peer/index.ts";
import { type Entry, type Message, messageType } from "../../../src/server/raft/index.ts";
import { makeMessage } from "../../../src/server/raft/messages.ts";
import { clusterVersionKnown, type StateSnapshot } from "../../../src/server/state/index.ts";
import { FaultCounts } from "../fault-counts.ts";
import type { Random } from "../random.ts";
import {
  areCompatible,
  type Build,
  type Endpoint,
  emptySelfReport,
  type Link,
  labelOf,
  MESSAGE_OVERHEAD_BYTES,
  type NetworkSettings,
  type SelfReport,
  sizeOf,
} from "./endpoint.ts";
import { createAdmission, shakeHands } from "./handshake.ts";
import { lateByMs } from "./latency.ts";
import type { SimProcess } from "./process.ts";
import { carrySnapshot } from "./snapshot-transfer.ts";
import type { VirtualTime } from "./virtual-time.ts";

const HEALED_LATENCY_MS = 0.5;
/** Probability that a call over a broken link fails immediately instead of timing out. */
const REFUSED_SHARE = 0.5;
/** Interval between connection attempts, which models the backoff after several failures. */
const REDIAL_MS = 1_000;
/**
 * Probability that a send failure is also reported as a refused connection, which suggests that the peer's
 * process is gone.
 */
const GONE_SHARE = 0.2;

const newestBuild: Build = { versionKnown: clusterVersionKnown, clusterVersion: () => 0 };

/**
 * All links between members. Each directed link can be blocked individually; `settings` controls the other
 * faults.
 */
export class SimNetwork {
  readonly settings: NetworkSettings;
  readonly counts: FaultCounts;
  readonly #time: VirtualTime;
  readonly #random: Random;
  readonly #endpoints = new Map<bigint, Endpoint>();
  readonly #links = new Map<string, Link>();
  readonly #forgottenAtMs = new Map<bigint, number>();
  /** Called with every message that a member sends. */
  onSend: ((from: bigint, message: Message) => void) | undefined;
  /** Whether faults are injected. If false, no message is lost, duplicated, delayed or reordered. */
  isDisturbed = true;
  processesStarted = 0;

  constructor(time: VirtualTime, random: Random, settings: NetworkSettings, counts = new FaultCounts()) {
    this.#time = time;
    this.#random = random;
    this.settings = settings;
    this.counts = counts;
  }

  /** Returns the `PeerNetwork` for one incarnation of a member. */
  connect(
    id: bigint,
    process: SimProcess,
    isRemoved: (id: bigint) => boolean = () => false,
    build: Build = newestBuild,
    selfReport: SelfReport = emptySelfReport,
  ): PeerNetwork {
    return new SimPeerNetwork(this, id, process, isRemoved, build, selfReport);
  }

  /** Blocks the directed links for which `isBlocked` returns true, and unblocks all others. */
  setBlocked(isBlocked: (from: bigint, to: bigint) => boolean): void {
    for (const [key, link] of this.#links) {
      const [from, to] = key.split(">").map(BigInt) as [bigint, bigint];
      this.#block(link, isBlocked(from, to));
    }
    this.#isBlocked = isBlocked;
  }

  #isBlocked: (from: bigint, to: bigint) => boolean = () => false;

  #block(link: Link, isBlocked: boolean): void {
    if (link.isBlocked && !isBlocked) link.connectedSinceMs = this.#time.nowMs;
    link.isBlocked = isBlocked;
  }

  link(from: bigint, to: bigint): Link {
    const key = `${from}>${to}`;
    let link = this.#links.get(key);
    if (link === undefined) {
      const nowMs = this.#time.nowMs;
      link = {
        lastArrivalMs: 0,
        freeAtMs: 0,
        heldUntilMs: 0,
        isBlocked: this.#isBlocked(from, to),
        connectedSinceMs: nowMs,
      };
      this.#links.set(key, link);
    }
    return link;
  }

  /** The time by which everything sent so far has been delivered. */
  get busyUntilMs(): number {
    return Math.max(
      0,
      ...[...this.#links.values()].map((link) => Math.max(link.freeAtMs, link.lastArrivalMs)),
    );
  }

  register(endpoint: Endpoint): void {
    this.#endpoints.set(endpoint.id, endpoint);
    const nowMs = this.#time.nowMs;
    for (const [key, link] of this.#links) {
      const [from, to] = key.split(">");
      if (from === String(endpoint.id) || to === String(endpoint.id)) link.connectedSinceMs = nowMs;
    }
  }

  unregister(id: bigint, process: SimProcess): void {
    if (this.#endpoints.get(id)?.process === process) this.#endpoints.delete(id);
  }

  /**
   * Records that the member's disk was replaced, and drops the messages still in flight to or from its
   * earlier incarnations.
   *
   * In reality, replacing a disk takes longer than any message is in flight. A late acknowledgement would
   * refer to data that no longer exists.
   */
  forget(id: bigint): void {
    this.#forgottenAtMs.set(id, this.#time.nowMs);
  }

  /** Returns the member's current endpoint, or undefined while the member is down. */
  endpoint(id: bigint): Endpoint | undefined {
    const endpoint = this.#endpoints.get(id);
    return endpoint === undefined || endpoint.process.isKilled ? undefined : endpoint;
  }

  isReachable(from: bigint, to: bigint): boolean {
    const target = this.endpoint(to);
    if (target === undefined || this.link(from, to).isBlocked) return false;
    const source = this.endpoint(from);
    if (source === undefined) return true;
    return (
      areCompatible(source.build, target.build) && (this.#dial(source, target) || this.#dial(target, source))
    );
  }

  /** Returns whether `from` has a connection to `to` that it dialled. It dials if it has none and the backoff is over. */
  #dial(from: Endpoint, to: Endpoint): boolean {
    if (this.#hasDialled(from, to)) return true;
    const nowMs = this.#time.nowMs;
    const link = this.link(from.id, to.id);
    const { dial } = link;
    const isBackingOff =
      dial?.from === from && dial.to === to && !dial.isAdmitted && nowMs < dial.atMs + REDIAL_MS;
    if (isBackingOff || link.isBlocked || !from.admission.isKnown(to.id)) return false;
    const isAdmitted = shakeHands(from, to, (member, reason) =>
      member.process.post(0, `must stop ${member.id} ${reason.kind}`, () => member.handler.mustStop(reason)),
    );
    link.dial = { from, to, atMs: nowMs, isAdmitted };
    if (!isAdmitted) this.counts.add("connections refused");
    else if (!to.admission.isKnown(from.id)) this.counts.add("provisional peers");
    return isAdmitted;
  }

  #hasDialled(from: Endpoint, to: Endpoint): boolean {
    const { dial, isBlocked, connectedSinceMs } = this.link(from.id, to.id);
    return (
      dial?.from === from && dial.to === to && dial.isAdmitted && !isBlocked && dial.atMs >= connectedSinceMs
    );
  }

  /** Returns whether a connection between the running processes of the two members is open. It never dials. */
  isConnected(left: bigint, right: bigint): boolean {
    const [one, other] = [this.endpoint(left), this.endpoint(right)];
    if (one === undefined || other === undefined) return false;
    return this.#hasDialled(one, other) || this.#hasDialled(other, one);
  }

  /** Closes the connections between the two members. */
  disconnect(left: bigint, right: bigint): void {
    this.link(left, right).dial = undefined;
    this.link(right, left).dial = undefined;
  }

  /**
   * Simulates the `GET /members` request that a starting member sends to a peer URL. Rejects if no response
   * arrives in time.
   */
  fetchMembers(from: bigint, process: SimProcess, url: string, timeoutMs: number): Promise<ClusterMembers> {
    const target = [...this.#endpoints.values()].find(
      (each) => each.selfReport.url === url && !each.process.isKilled,
    );
    return new Promise((resolve, reject) => {
      const fail = (): void => reject(new Error(`no response from ${url}`));
      const { latencyMs } = this.settings;
      const isCutOff = (to: bigint): boolean =>
        from !== to && (this.link(from, to).isBlocked || this.link(to, from).isBlocked);
      if (target === undefined || isCutOff(target.id)) {
        process.post(target === undefined ? latencyMs : timeoutMs, `no response from ${url}`, fail);
        return;
      }
      const timer = process.post(timeoutMs, `no response from ${url}`, fail);
      this.#time.after(latencyMs, `members request ${url}`, () =>
        target.process.run(() => {
          const { clusterId, members, identityInfo } = target.selfReport;
          const response = {
            clusterId,
            memberId: target.id,
            members: members(),
            clusterFingerprint: identityInfo().clusterFingerprint,
          };
          process.post(latencyMs, `members of ${url}`, () => {
            timer.cancel();
            resolve(response);
          });
        }),
      );
    });
  }

  /**
   * Reserves bandwidth on a link and returns the delivery delay in milliseconds, or undefined if the link's
   * queue is full.
   */
  delay(from: bigint, to: bigint, bytes: number): number | undefined {
    const { settings } = this;
    const link = this.link(from, to);
    const nowMs = this.#time.nowMs;
    const queuedMs = Math.max(0, link.freeAtMs - nowMs);
    if (queuedMs * settings.bytesPerMs > settings.queueBytesMax) return undefined;
    link.freeAtMs = nowMs + (this.isDisturbed ? queuedMs + bytes / settings.bytesPerMs : 0);
    const jitterMs = this.isDisturbed ? this.#random.around(settings.jitterMs) : 0;
    const latencyMs = this.isDisturbed ? settings.latencyMs : Math.min(settings.latencyMs, HEALED_LATENCY_MS);
    const lateMs = this.isDisturbed ? lateByMs(this.#random, settings.lateRate) : 0;
    let arrivalMs = link.freeAtMs + latencyMs + jitterMs + lateMs;
    // Held messages are released in random order, unless the network preserves order.
    if (arrivalMs < link.heldUntilMs) arrivalMs = link.heldUntilMs + this.#random.fraction();
    if (!settings.isOrdered && this.isDisturbed) return arrivalMs - nowMs;
    link.lastArrivalMs = Math.max(link.lastArrivalMs, arrivalMs);
    return link.lastArrivalMs - nowMs;
  }

  /** Sends a batch of messages from one member to another, subject to loss and duplication. */
  transmit(from: Endpoint, to: bigint, messages: readonly Message[]): void {
    if (!this.isReachable(from.id, to)) {
      this.counts.add("messages to unreachable members", messages.length);
      this.#reportUnreachable(from, to);
      return;
    }
    const { lossRate, duplicateRate, isOrdered } = this.settings;
    const kept = messages.filter(() => !(this.isDisturbed && this.#random.chance(lossRate)));
    this.counts.add("messages lost", messages.length - kept.length);
    if (kept.length === 0) return;
    if (isOrdered || !this.isDisturbed) {
      this.#deliver(from, to, kept);
      return;
    }
    for (const message of kept) {
      this.#deliver(from, to, [message]);
      // Forwarded proposals are not idempotent, and real connections never duplicate them.
      if (message.type === messageType.prop || !this.#random.chance(duplicateRate)) continue;
      this.counts.add("messages duplicated");
      this.#deliver(from, to, [message]);
    }
  }

  #deliver(from: Endpoint, to: bigint, messages: readonly Message[]): void {
    const bytes = messages.reduce((sum, message) => sum + sizeOf(message), 0);
    const delayMs = this.delay(from.id, to, bytes);
    if (delayMs === undefined) {
      this.counts.add("messages dropped by full queues", messages.length);
      this.#reportUnreachable(from, to);
      return;
    }
    const target = this.endpoint(to);
    const sentMs = this.#time.nowMs;
    this.#time.after(delayMs, `message ${from.id}>${to} ${messages.map(labelOf)}`, () => {
      const arrived = this.endpoint(to);
      // A connection ends with the receiving process. In unordered mode, a message can reach the next
      // incarnation, like a datagram.
      if (arrived === undefined || (this.settings.isOrdered && arrived !== target)) return;
      if (this.link(from.id, to).isBlocked) {
        this.counts.add("messages cut off", messages.length);
        return;
      }
      // The receiver has closed its connections to a member that it knows to be removed.
      if (arrived.isRemoved(from.id)) return;
      const socket = this.settings.isOrdered ? `peer ${from.id}` : undefined;
      arrived.process.arrive(socket, () => {
        // This message may bypass the handshake, so deliver it only if neither member's disk was replaced
        // since it was sent.
        const isSame = [from.id, to].every((id) => sentMs >= (this.#forgottenAtMs.get(id) ?? 0));
        if (isSame) arrived.handler.receive(messages);
      });
    });
  }

  /**
   * Delivers a forged proposal that claims to be forwarded by another member, as any host that can reach the
   * peer port could.
   */
  injectProposal(to: bigint, entry: Pick<Entry, "type" | "data">): void {
    const target = this.endpoint(to);
    const from = [...this.#endpoints.keys()].find((id) => id !== to) ?? to;
    const entries = [{ term: 0, index: 0, ...entry }];
    target?.process.arrive(undefined, () =>
      target.handler.receive([makeMessage({ type: messageType.prop, from, to, entries })]),
    );
  }

  /** A member keeps dialling its peers even if it has nothing to send, and may learn that it must stop. */
  dialAll(from: Endpoint): void {
    for (const id of this.#endpoints.keys()) {
      const to = this.endpoint(id);
      if (to !== undefined && to !== from && areCompatible(from.build, to.build)) this.#dial(from, to);
    }
  }

  #reportUnreachable(from: Endpoint, to: bigint): void {
    if (!this.#random.chance(0.5)) return;
    from.process.post(0, `unreachable ${to}`, () => from.handler.unreachable(to));
    // A firewall that refuses connections in both directions is indistinguishable from a dead process.
    const isCutOff = this.link(from.id, to).isBlocked && this.link(to, from.id).isBlocked;
    if ((this.endpoint(to) === undefined || isCutOff) && this.#random.chance(GONE_SHARE)) {
      this.counts.add("members reported gone");
      from.process.post(0, `gone ${to}`, () => from.handler.peerExited(to));
    }
  }

  carrySnapshot(from: Endpoint, message: Message, state: StateSnapshot): void {
    carrySnapshot({ network: this, time: this.#time, random: this.#random, from, message, state });
  }

  call(from: Endpoint, to: bigint, method: string, body: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      let isOver = false;
      const end = (settle: () => void): void => {
        if (isOver) return;
        isOver = true;
        timer.cancel();
        settle();
      };
      const timer = from.process.postLocal(timeoutMs, "call timeout", () =>
        end(() => reject(new RequestError("timeout"))),
      );
      const isLost = (): boolean => this.isDisturbed && this.#random.chance(this.settings.lossRate);
      if (!this.isReachable(from.id, to)) {
        this.counts.add("calls to unreachable members");
        if (this.#random.chance(REFUSED_SHARE)) {
          from.process.post(this.settings.latencyMs, "call refused", () =>
            end(() => reject(new RequestError("timeoutConnectionLost"))),
          );
        }
        return;
      }
      const delayMs = this.delay(from.id, to, body.length + MESSAGE_OVERHEAD_BYTES);
      if (delayMs === undefined || isLost()) return;
      const respond = (target: Endpoint, settle: () => void): void => {
        if (target.process.isKilled || this.link(to, from.id).isBlocked || isLost()) return;
        const backMs = this.delay(to, from.id, MESSAGE_OVERHEAD_BYTES) ?? this.settings.latencyMs;
        from.process.post(backMs, `response ${to}>${from.id} ${method}`, () => end(settle));
      };
      this.#time.after(delayMs, `call ${from.id}>${to} ${method}`, () => {
        const target = this.endpoint(to);
        if (target === undefined || this.link(from.id, to).isBlocked) return;
        target.process.run(() => {
          target.handler.handleCall(from.id, method, body).then(
            (response) => respond(target, () => resolve(response)),
            (error: Error) => respond(target, () => reject(error)),
          );
        });
      });
    });
  }
}

class SimPeerNetwork implements PeerNetwork {
  readonly #network: SimNetwork;
  readonly #id: bigint;
  readonly #process: SimProcess;
  #endpoint: Endpoint | undefined;
  #redials: Timer | undefined;
  readonly #admission: Admission;
  readonly #isRemoved: (id: bigint) => boolean;
  readonly #build: Build;
  readonly #selfReport: SelfReport;

  constructor(
    network: SimNetwork,
    id: bigint,
    process: SimProcess,
    isRemoved: (id: bigint) => boolean,
    build: Build,
    selfReport: SelfReport,
  ) {
    this.#selfReport = selfReport;
    this.#isRemoved = isRemoved;
    this.#build = build;
    this.#network = network;
    this.#id = id;
    this.#process = process;
    this.#admission = createAdmission({
      id,
      process: `${id}-${network.processesStarted++}`,
      clock: process.clock,
      versionKnown: build.versionKnown,
      clusterId: selfReport.clusterId,
      isConnected: (peer) => network.isConnected(id, peer),
      status: () => ({
        members: selfReport.members,
        isRemoved,
        clusterVersion: build.clusterVersion(),
        identityInfo: selfReport.identityInfo(),
        isHealthy: selfReport.hasLeaderContact(),
        hasLeaderContact: selfReport.hasLeaderContact(),
      }),
    });
  }

  start(handler: PeerHandler): void {
    this.#endpoint = {
      id: this.#id,
      process: this.#process,
      handler,
      isRemoved: this.#isRemoved,
      build: this.#build,
      selfReport: this.#selfReport,
      admission: this.#admission,
    };
    this.#network.register(this.#endpoint);
    const endpoint = this.#endpoint;
    this.#redials = this.#process.clock.every(REDIAL_MS, () => this.#network.dialAll(endpoint));
  }

  setPeers(peers: readonly Peer[]): void {
    for (const id of this.#admission.setPeers(peers.map((peer) => peer.id)))
      this.#network.disconnect(this.#id, id);
  }

  /** Returns whether the peer is a known member or a connected provisional peer. */
  #hasLink(peer: bigint): boolean {
    return this.#admission.isKnown(peer) || this.#network.isConnected(this.#id, peer);
  }

  send(messages: readonly Message[]): void {
    const endpoint = this.#endpoint;
    if (endpoint === undefined || this.#process.isKilled) return;
    const byPeer = new Map<bigint, Message[]>();
    for (const message of messages) {
      this.#network.onSend?.(this.#id, message);
      if (!this.#hasLink(message.to)) {
        this.#network.counts.add("messages to unknown peers");
        continue;
      }
      const group = byPeer.get(message.to);
      if (group === undefined) byPeer.set(message.to, [message]);
      else group.push(message);
    }
    for (const [to, group] of byPeer) this.#network.transmit(endpoint, to, group);
  }

  sendSnapshot(message: Message, state: StateSnapshot): void {
    this.#network.onSend?.(this.#id, message);
    const target = this.#network.endpoint(message.to);
    const endpoint = this.#endpoint;
    if (endpoint !== undefined && (target === undefined || this.#network.isReachable(this.#id, message.to))) {
      this.#network.carrySnapshot(endpoint, message, state);
      return;
    }
    state.close();
    endpoint?.process.post(0, "snapshot refused", () => endpoint.handler.snapshotSent(message.to, false));
  }

  callPeer(peer: bigint, method: string, body: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
    const endpoint = this.#endpoint;
    if (endpoint === undefined || !this.#hasLink(peer))
      return Promise.reject(new RequestError("timeoutConnectionLost"));
    return this.#network.call(endpoint, peer, method, body, timeoutMs);
  }

  connectedSinceMs(peer: bigint): number | undefined {
    if (!this.#hasLink(peer) || !this.#network.isReachable(this.#id, peer)) return undefined;
    if (!this.#network.isReachable(peer, this.#id)) return undefined;
    const there = this.#network.link(this.#id, peer);
    const back = this.#network.link(peer, this.#id);
    return this.#process.localOf(Math.max(there.connectedSinceMs, back.connectedSinceMs));
  }

  versionKnown(peer: bigint): number | undefined {
    const isConnected = this.connectedSinceMs(peer) !== undefined;
    return isConnected ? this.#network.endpoint(peer)?.build.versionKnown : undefined;
  }

  async close(): Promise<void> {
    this.#redials?.cancel();
    this.#network.unregister(this.#id, this.#process);
    this.#endpoint = undefined;
  }
}
