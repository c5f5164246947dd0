/** Implements `startCluster`, which runs a cluster of production servers inside a test's process. */

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type ConnectOptions, MetaStoreClient } from "../index.ts";
import { memberItself, type RunningServer } from "../server/index.ts";
import { Clients } from "./clients.ts";
import { CutOffClients } from "./cut-off-clients.ts";
import { Member, type MemberHost } from "./member.ts";
import { checkArgument, checkOptions, checkReservedFlags, integerRule } from "./options.ts";
import type { ClusterOptions, LeaseTarget, TestCluster } from "./types.ts";

type Node = RunningServer["node"];

const MEMBERS_MAX = 9;
const WAIT_MS_MAX = 30_000;
const POLL_INTERVAL_MS = 2;
/**
 * Maximum duration that a test can pass to `advanceLeaseTime`: about 300 years, which exceeds the longest
 * lease TTL.
 */
const SKIP_MS_MAX = 1e13;

/**
 * Settings that make tests faster. Short Raft timeouts are safe here because the members share one event loop:
 * if it is blocked, no member counts ticks.
 */
const defaultFlags = { "heartbeat-interval": 20, "election-timeout": 200, "bcrypt-cost": 4 };

/**
 * The server flags that a test must not pass, because the test cluster controls each member's identity,
 * addresses and files.
 */
const reservedFlags = [
  "name",
  "id",
  "data-dir",
  "config-file",
  "log-outputs",
  "cluster",
  "join",
  "initial-cluster",
  "grpc-addr",
  "listen-client-urls",
  "advertise-client-urls",
  "listen-peer-urls",
  "initial-advertise-peer-urls",
];

/**
 * Starts a cluster in the calling process, on free ports and with temporary files. The members are the same
 * server as `metastore serve`, so any etcd client can connect. The cluster installs no signal handlers,
 * changes no V8 flags and prints nothing. Several clusters can run at the same time.
 *
 * @param options - The number of members, server flags and callbacks.
 * @returns The cluster, once every member serves clients. It keeps the process alive until it is closed.
 * @throws `UsageError` if a flag is invalid.
 * @throws TypeError if an option is unknown or invalid, or if `flags` has a flag that the cluster sets
 *   itself, such as `data-dir`.
 *
 * @example Check that a write survives the loss of the leader
 * ```ts
 * const cluster = await startCluster({ members: 3 });
 * await cluster.connect().put("greeting", "hello");
 * const leader = await cluster.leader();
 * await leader.kill();
 * console.log(await cluster.connect().get("greeting"));
 * await cluster.close();
 * ```
 */
export async function startCluster(options: ClusterOptions = {}): Promise<TestCluster> {
  checkOptions("startCluster", options, { members: integerRule(1, MEMBERS_MAX) });
  checkReservedFlags("startCluster", options.flags ?? {}, reservedFlags);
  const cluster = new Cluster(options, await mkdtemp(join(tmpdir(), "metastore-test-")));
  try {
    await cluster.start();
    return cluster;
  } catch (error) {
    await cluster.close().catch(() => {});
    throw error;
  }
}

class Cluster implements TestCluster {
  readonly members: readonly [Member, ...Member[]];
  readonly endpoints: string[] = [];
  readonly #options: ClusterOptions;
  readonly #directory: string;
  readonly #clients = new Clients(this.endpoints);
  readonly #cutOffClients = new CutOffClients();
  readonly #failures: Error[] = [];
  #closing: Promise<void> | undefined;

  constructor(options: ClusterOptions, directory: string) {
    this.#options = options;
    this.#directory = directory;
    const members: Member[] = [];
    const host: MemberHost = {
      members,
      log: options.log,
      cutOffClients: this.#cutOffClients,
      flagsFor: (member) => this.#flagsFor(member),
      assertOpen: (call) => this.#assertOpen(call),
      waitUntilServing: (call) => this.#waitUntilServing(call),
      onFatal: (error, { name }) => {
        this.#failures.push(error);
        options.onFatal?.(error, name);
      },
    };
    for (let i = 1; i <= (options.members ?? 1); i++) members.push(new Member(`m${i}`, host));
    this.members = members as [Member, ...Member[]];
  }

  async start(): Promise<void> {
    for (const member of this.members) await member.openPorts();
    this.endpoints.push(...this.members.map(({ endpoint }) => endpoint));
    await Promise.all(this.members.map(async (member) => member.start()));
    await this.#waitUntilServing("startCluster");
    if (this.#failures.length > 0) throw this.#failures[0];
    // The last member to start may have published its client URL after the others became ready.
    await this.#waitUntilApplied("startCluster", await this.#leaderNode("startCluster"));
  }

  connect(options?: ConnectOptions): MetaStoreClient {
    return this.#clients.connect(options);
  }

  async leader(): Promise<Member> {
    const { memberId } = await this.#leaderNode("leader");
    return this.members.find(({ id }) => id === memberId) as Member;
  }

  async compact(revision?: number): Promise<number> {
    if (revision !== undefined)
      checkArgument("compact", "the revision", revision, integerRule(1, Number.MAX_SAFE_INTEGER));
    const node = await this.#leaderNode("compact");
    const request = { revision: revision ?? node.kv.currentRevision, physical: false };
    if (request.revision > node.kv.compactRevision)
      await explain(
        `compact(${request.revision})`,
        node.proposer.propose({ kind: "compaction", request }, memberItself),
      );
    await this.#waitUntilApplied("compact", node);
    return request.revision;
  }

  async expireLease(target: LeaseTarget): Promise<void> {
    const id = leaseIdOf(target);
    const node = await this.#leaderNode("expireLease");
    await explain(
      `expireLease(${id}n)`,
      node.proposer.propose({ kind: "leaseRevoke", request: { id } }, memberItself),
    );
    await this.#waitUntilApplied("expireLease", node);
  }

  async advanceLeaseTime(durationMs: number): Promise<void> {
    checkArgument("advanceLeaseTime", "the duration", durationMs, integerRule(0, SKIP_MS_MAX));
    const node = await this.#leaderNode("advanceLeaseTime");
    await explain(`advanceLeaseTime(${durationMs})`, node.leases.skipTime(durationMs));
    await this.#waitUntilApplied("advanceLeaseTime", node);
  }

  async dropConnections(): Promise<void> {
    for (const member of this.members) member.dropClientConnections();
  }

  async cutOff(client: MetaStoreClient): Promise<() => Promise<void>> {
    checkArgument("cutOff", "the client", client, [
      "a client from connect()",
      (value) => value instanceof MetaStoreClient,
    ]);
    this.#assertOpen("cutOff");
    // A host has several names, such as localhost, so only the ports are compared.
    const portOf = (endpoint: string) => endpoint.split(":").at(-1);
    const foreign = client.endpoints.find((each) => !this.endpoints.map(portOf).includes(portOf(each)));
    if (foreign !== undefined)
      throw new Error(
        `cutOff: the client's endpoint ${foreign} is not a member of this cluster; create the client with cluster.connect() or cluster.endpoints`,
      );
    const setCutOff = async (isCutOff: boolean): Promise<void> => {
      this.#cutOffClients.set(client, isCutOff);
      for (const member of this.members) member.updateClientRoutes();
    };
    await setCutOff(true);
    return () => setCutOff(false);
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    this.#clients.destroy();
    const results = await Promise.allSettled(this.members.map((member) => member.close()));
    await rm(this.#directory, { recursive: true, force: true });
    if (this.#failures.length > 0 && this.#options.onFatal === undefined) throw this.#failures[0];
    for (const result of results) if (result.status === "rejected") throw result.reason;
  }

  #flagsFor({ name, endpoint, peerUrl }: Member): NonNullable<ClusterOptions["flags"]> {
    const { flags = {} } = this.#options;
    const scheme = "cert-file" in flags || String(flags["auto-tls"]) === "true" ? "https" : "http";
    return {
      ...defaultFlags,
      ...flags,
      name,
      "data-dir": join(this.#directory, name),
      "listen-client-urls": `${scheme}://127.0.0.1:0`,
      "advertise-client-urls": `${scheme}://${endpoint}`,
      "listen-peer-urls": "http://127.0.0.1:0",
      "initial-advertise-peer-urls": peerUrl,
      "initial-cluster": this.members.map((each) => `${each.name}=${each.peerUrl}`).join(","),
    };
  }

  #assertOpen(call: string): void {
    if (this.#closing !== undefined) throw new Error(`${call}: the cluster is closed`);
  }

  /**
   * Whether enough voters are reachable to elect a leader. A voter that this test cluster did not start
   * counts as reachable.
   */
  get #hasMajority(): boolean {
    const known = this.members.find((member) => member.isReachable && member.server)?.server?.node.raft
      .confState.voters;
    const voters = known ?? this.members.map(({ id }) => id);
    const missing = this.members.filter(({ id, isReachable }) => !isReachable && voters.includes(id));
    return 2 * missing.length < voters.length;
  }

  /** The server internals (`node`) of each test member that has started and is not paused or isolated. */
  get #nodes(): Node[] {
    return this.members.flatMap(({ isReachable, server }) => (isReachable && server ? [server.node] : []));
  }

  /** Waits for a leader that a majority confirms, and that has applied everything committed so far. */
  async #leaderNode(call: string): Promise<Node> {
    const isLeader = (node: Node): boolean => node.leaderId === node.memberId;
    let leader: Node | undefined;
    await this.#waitUntil(call, "a leader", async () => {
      if (!this.#hasMajority) {
        const names = this.members.filter((member) => !member.isReachable).map(({ name }) => name);
        throw new Error(
          `${call}: no majority can elect a leader without ${names.join(", ")}; restart, resume or heal a member first`,
        );
      }
      leader = this.#nodes.find(isLeader);
      const isConfirmed = await leader?.reads.waitForReadIndex().then(
        () => true,
        () => false,
      );
      return leader !== undefined && isConfirmed === true && isLeader(leader);
    });
    return leader as Node;
  }

  async #waitUntilServing(call: string): Promise<void> {
    const failures = this.#failures.length;
    await this.#waitUntil(call, "the members to start", () => {
      if (this.#failures.length > failures) throw this.#failures[failures];
      return !this.#hasMajority || this.members.every((member) => !member.isReachable || member.server);
    });
  }

  /** Waits until every reachable member has applied what `leader` has applied by now. */
  async #waitUntilApplied(call: string, { appliedIndex }: Node): Promise<void> {
    await this.#waitUntil(call, "the followers to catch up", () =>
      this.#nodes.every((node) => node.appliedIndex >= appliedIndex),
    );
  }

  async #waitUntil(call: string, what: string, isDone: () => boolean | Promise<boolean>): Promise<void> {
    const deadlineMs = performance.now() + WAIT_MS_MAX;
    for (;;) {
      this.#assertOpen(call);
      if (await isDone()) return;
      if (performance.now() > deadlineMs)
        throw new Error(`${call}: timed out after ${WAIT_MS_MAX} ms while waiting for ${what}`);
      await sleep(POLL_INTERVAL_MS);
    }
  }
}

/** Returns the id of the lease that the argument of `expireLease` stands for. */
function leaseIdOf(target: LeaseTarget): bigint {
  const isHolder = typeof target === "object" && target !== null && "leaseId" in target;
  if (isHolder && target.leaseId === undefined)
    throw new Error("expireLease: the session has no lease at the moment; register a key first");
  const id = isHolder ? target.leaseId : ((target as { id?: unknown } | undefined)?.id ?? target);
  checkArgument("expireLease", "the lease", id, [
    "a lease, a lock, a leadership, a session or a signed 64-bit bigint",
    (value) => typeof value === "bigint" && BigInt.asIntN(64, value) === value,
  ]);
  return id as bigint;
}

/**
 * Awaits a server operation. If it fails, throws an error whose message starts with `call`, the name of the
 * test API's method.
 */
async function explain(call: string, operation: Promise<unknown>): Promise<void> {
  await operation.catch((cause: Error) => {
    throw new Error(`${call}: ${cause.message}`, { cause });
  });
}
