/**
 * Starts and controls a cluster of MetaStore or etcd processes on this host. The end-to-end tests, the
 * compatibility tests and the benchmarks use it.
 */

import { mkdirSync } from "node:fs";
import type { Socket } from "node:net";
import { join } from "node:path";
import type { User } from "../../../../src/client/index.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import { descriptorsOf, remoteEndOf } from "../../../support/harness/descriptors.ts";
import { until, untilSucceeds } from "../../../support/harness/polling.ts";
import { freePort } from "../../../support/harness/ports.ts";
import type { Storage } from "../../../support/harness/storages.ts";
import { Links } from "./links.ts";
import { type ClusterKind, Member } from "./member.ts";
import { PeerProxy } from "./peer-proxy.ts";

export interface ClusterOptions {
  readonly kind: ClusterKind;
  readonly size: number;
  /** Directory in which each member gets a subdirectory for its data and log. */
  readonly folder: string;
  /** This option and the next two default to the server's own defaults. */
  readonly heartbeatIntervalMs?: number;
  readonly electionTimeoutMs?: number;
  readonly snapshotCount?: number;
  readonly flags?: readonly string[];
  /**
   * MetaStore's storage engine. With "mixed", every second member uses RocksDB. Defaults to the server's
   * default.
   */
  readonly storage?: Storage;
  readonly nodeFlags?: readonly string[];
  readonly program?: string;
  /** If false, members connect to each other directly and link faults have no effect. Defaults to true. */
  readonly isProxied?: boolean;
  /** Starts a relay to a member's peer port and returns the relay's port. Used only if `isProxied` is false. */
  readonly startRelay?: (peerPort: number) => Promise<number>;
  /** Returns the command prefix of a new member, such as that of a cgroup. */
  readonly createWrapper?: () => readonly string[];
  /** If true, each member also serves clients with TLS on `tlsPort`. `flags` must name the certificate and its key. */
  readonly hasTlsPort?: boolean;
  /** If true, the peer URLs use TLS. `flags` must name the certificate and its key. Link faults then need Linux. */
  readonly hasPeerTls?: boolean;
  /** The user of each member's `admin`, for tests that enable authentication. */
  readonly adminUser?: User;
  /** Seed for the jitter of slow links. */
  readonly seed?: number;
}

/** Default election timeout of both etcd and MetaStore. */
export const DEFAULT_ELECTION_TIMEOUT_MS = 1_000;

/**
 * A cluster of real processes. Each member's peer port is behind a proxy that can inject faults into any
 * directed link.
 */
export class Cluster {
  readonly kind: ClusterKind;
  readonly links = new Links();
  readonly electionTimeoutMs: number;
  readonly #options: ClusterOptions;
  readonly #members: Member[] = [];
  readonly #proxies = new Map<string, PeerProxy>();
  readonly #names = new Map<string, string>();
  readonly #token: string;
  #created = 0;

  private constructor(options: ClusterOptions) {
    this.kind = options.kind;
    this.electionTimeoutMs = options.electionTimeoutMs ?? DEFAULT_ELECTION_TIMEOUT_MS;
    this.#options = options;
    this.#token = `cluster-${options.seed ?? 0}`;
  }

  /** Starts all members and waits until each has served a linearizable read. */
  static async start(options: ClusterOptions): Promise<Cluster> {
    const cluster = new Cluster(options);
    try {
      const addresses: PeerAddress[] = [];
      for (let i = 0; i < options.size; i++) addresses.push(await cluster.#allocateAddress());
      const initialCluster = addresses.map(({ name, url }) => `${name}=${url}`).join(",");
      for (const address of addresses) {
        cluster.#members.push(await cluster.#prepare(address, initialCluster, "new"));
      }
      for (const member of cluster.#members) member.spawn();
      await Promise.all(cluster.#members.map((member) => member.ready(60_000)));
      await cluster.#learnIds(cluster.#members);
      return cluster;
    } catch (error) {
      await cluster.close();
      throw error;
    }
  }

  /** The members that have not been removed. */
  get members(): readonly Member[] {
    return this.#members;
  }

  get names(): readonly string[] {
    return this.#members.map((member) => member.name);
  }

  get upMembers(): readonly Member[] {
    return this.#members.filter((member) => member.isUp);
  }

  /**
   * Returns the running member that reports itself as leader. If several do, returns the member with the
   * highest term.
   */
  async leader(): Promise<Member | undefined> {
    let [leader, leaderTerm]: [Member | undefined, number] = [undefined, -1];
    await Promise.all(
      this.upMembers.map(async (member) => {
        const status = await member.admin.status().catch(() => undefined);
        if (status === undefined || status.leader === 0n || status.leader !== status.header?.memberId) return;
        if (status.raftTerm > leaderTerm) [leader, leaderTerm] = [member, status.raftTerm];
      }),
    );
    return leader;
  }

  async waitForLeader(limitMs = 15_000): Promise<Member> {
    return until(() => this.leader(), "the cluster has a leader", limitMs);
  }

  /**
   * Adds a member to the cluster and starts its process, without waiting for it to catch up.
   *
   * Retries for up to `limitMs` while the cluster rejects the change, for example because members have only
   * just connected or another change is in progress.
   */
  async add(isLearner: boolean, limitMs = 20_000): Promise<Member> {
    const address = await this.#allocateAddress();
    try {
      const listed = await untilSucceeds(async () => {
        const { admin } = await this.waitForLeader();
        const before = await admin.members();
        // An earlier attempt may have succeeded even though its response was lost.
        if (before.some(({ peerUrls }) => peerUrls.includes(address.url))) return before;
        await admin.memberAdd(address.url, isLearner);
        return admin.members();
      }, limitMs);
      const urls = listed.flatMap(({ peerUrls, name }) => peerUrls.map((url) => ({ url, name })));
      // A member that has never started has no name in the list. The new member is identified by its URL.
      const initialCluster = urls
        .map(({ url, name }) => `${url === address.url ? address.name : name || this.#nameOfUrl(url)}=${url}`)
        .join(",");
      const member = await this.#prepare(address, initialCluster, "existing");
      member.id = listed.find(({ peerUrls }) => peerUrls.includes(address.url))?.id;
      if (member.id !== undefined) this.#names.set(member.id.toString(16), member.name);
      this.#members.push(member);
      member.spawn();
      return member;
    } catch (error) {
      if (!this.#members.some((member) => member.name === address.name)) {
        await this.#proxies.get(address.name)?.close();
        this.#proxies.delete(address.name);
      }
      throw error;
    }
  }

  /** Removes a member by sending the request to another member, then kills the removed member's process. */
  async remove(member: Member, limitMs = 20_000): Promise<void> {
    const { id } = member;
    if (id === undefined) throw new Error(`the id of ${member.name} is unknown`);
    await untilSucceeds(async () => {
      const leader = await this.waitForLeader();
      const other = leader !== member ? leader : this.upMembers.find((candidate) => candidate !== member);
      if (other === undefined) throw new Error(`no other member is running to remove ${member.name}`);
      if ((await other.admin.members()).every((listed) => listed.id !== id)) return;
      await other.admin.memberRemove(id);
    }, limitMs);
    await this.discard(member);
  }

  /** Promotes a learner to voter, retrying until the leader considers it caught up. */
  async promote(member: Member, limitMs = 20_000): Promise<void> {
    const { id } = member;
    if (id === undefined) throw new Error(`the id of ${member.name} is unknown`);
    await untilSucceeds(async () => {
      const { admin } = await this.waitForLeader();
      if ((await admin.members()).some((listed) => listed.id === id && !listed.isLearner)) return;
      await admin.memberPromote(id);
    }, limitMs);
  }

  /** Kills the process and closes the proxy of a member that has been removed from the cluster. */
  async discard(member: Member): Promise<void> {
    const index = this.#members.indexOf(member);
    if (index >= 0) this.#members.splice(index, 1);
    member.closeAdmin();
    if (member.state === "paused") member.resume();
    await member.kill();
    await this.#proxies.get(member.name)?.close();
    this.#proxies.delete(member.name);
  }

  /** Restores links, resumes paused members and restarts stopped members. */
  endFaults(): void {
    this.links.heal();
    for (const member of this.#members) {
      if (member.state === "paused") member.resume();
      else if (member.state === "down") member.spawn();
    }
  }

  /** Ends all faults and waits until all members are ready. */
  async heal(readyLimitMs = 30_000): Promise<void> {
    this.endFaults();
    await Promise.all(this.#members.map((member) => member.ready(readyLimitMs)));
  }

  async close(): Promise<void> {
    this.links.heal();
    await Promise.all(
      this.#members.map(async (member) => {
        member.closeAdmin();
        await member.kill();
      }),
    );
    await Promise.all([...this.#proxies.values()].map((proxy) => proxy.close()));
    this.#proxies.clear();
  }

  async #allocateAddress(): Promise<PeerAddress> {
    this.#created += 1;
    const name = `m${this.#created}`;
    const peerPort = await freePort();
    const { hasPeerTls, isProxied, startRelay } = this.#options;
    const urlOf = (port: number) => `${hasPeerTls ? "https" : "http"}://127.0.0.1:${port}`;
    if (isProxied === false)
      return { name, peerPort, url: urlOf((await startRelay?.(peerPort)) ?? peerPort) };
    const proxy = await PeerProxy.listen({
      name,
      targetPort: peerPort,
      links: this.links,
      nameOf: (id) => this.#names.get(id),
      diallerOf: hasPeerTls ? (socket) => this.#diallerOf(socket) : undefined,
      names: () => this.names,
      messageSender: this.kind === "etcd" ? etcdMessageSender : () => "dialler",
      prng: createPrng((this.#options.seed ?? 0) + this.#created),
    });
    this.#proxies.set(name, proxy);
    return { name, peerPort, url: urlOf(proxy.port) };
  }

  #diallerOf(socket: Socket): string | undefined {
    if (socket.destroyed) return undefined;
    const remoteEnd = remoteEndOf(socket);
    return this.#members.find(
      ({ process }) => process.isRunning && descriptorsOf(process.pid).includes(remoteEnd),
    )?.name;
  }

  async #prepare(address: PeerAddress, initialCluster: string, state: "new" | "existing"): Promise<Member> {
    const { folder, heartbeatIntervalMs, electionTimeoutMs, snapshotCount } = this.#options;
    const memberFolder = join(folder, address.name);
    mkdirSync(memberFolder, { recursive: true });
    const flag = (name: string, value: number | undefined): string[] =>
      value === undefined ? [] : [`--${name}`, String(value)];
    const member = await Member.prepare({
      kind: this.kind,
      name: address.name,
      folder: memberFolder,
      peerPort: address.peerPort,
      tlsPort: this.#options.hasTlsPort ? await freePort() : undefined,
      adminUser: this.#options.adminUser,
      advertisedPeerUrl: address.url,
      initialCluster,
      initialClusterState: state,
      token: this.#token,
      flags: [
        ...flag("heartbeat-interval", heartbeatIntervalMs),
        ...flag("election-timeout", electionTimeoutMs),
        ...flag("snapshot-count", snapshotCount),
        ...this.#storageFlags(address),
        ...(this.#options.flags ?? []),
      ],
      nodeFlags: this.#options.nodeFlags ?? [],
      program: this.#options.program,
    });
    member.process.wrapper = this.#options.createWrapper?.() ?? [];
    return member;
  }

  #storageFlags({ name }: PeerAddress): string[] {
    const { storage } = this.#options;
    if (storage === undefined) return [];
    const isEven = Number(name.slice(1)) % 2 === 0;
    return ["--storage", storage === "mixed" ? (isEven ? "rocksdb" : "memory") : storage];
  }

  async #learnIds(members: readonly Member[]): Promise<void> {
    for (const member of members) {
      const { header } = await untilSucceeds(() => member.admin.status(5_000), 10_000);
      if (header === undefined) throw new Error(`the status response of ${member.name} has no header`);
      member.id = header.memberId;
      this.#names.set(header.memberId.toString(16), member.name);
    }
  }

  #nameOfUrl(url: string): string {
    return this.#members.find((member) => member.advertisedPeerUrl === url)?.name ?? "unknown";
  }
}

interface PeerAddress {
  readonly name: string;
  readonly peerPort: number;
  readonly url: string;
}

/**
 * Returns the side of an etcd peer connection that sends Raft messages. For a stream, the receiver dials and
 * the messages arrive in the response. Everything else is sent by the dialler.
 */
function etcdMessageSender(requestLine: string): "dialler" | "target" {
  return requestLine.startsWith("GET /raft/stream/") ? "target" : "dialler";
}
