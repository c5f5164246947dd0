/** One run against one cluster: starts the members and the clients, injects the faults, and checks the records. */

import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import {
  allKeys,
  connect,
  type MetaStoreClient,
  op,
  prefix,
  type TlsOptions,
} from "../../../src/client/index.ts";
import { createPrng } from "../../../src/lib/prng.ts";
import { until, untilSucceeds } from "../../support/harness/polling.ts";
import { certificate, createCa } from "../../unit/tls/tls-fixture.ts";
import { Cluster, type ClusterKind, type Member } from "../cluster/harness/index.ts";
import { between, shuffled } from "../cluster/nemesis/targets.ts";
import { findOverlaps, History, hostNowMs, queues } from "../locks/checks.ts";
import { quorumMembers } from "./availability.ts";
import { startCalls } from "./calls.ts";
import { accounts, applyChange, findViolations, TOTAL_BALANCE } from "./checks.ts";
import { type AddressKind, ClientHost, clusterName } from "./client-host.ts";
import type { Fault } from "./faults.ts";
import { combinedGets, countCombinedGets, startGets } from "./gets.ts";
import { startRecipes } from "./recipes.ts";
import { clockKey, startStreams, toChange } from "./streams.ts";
import { type Journal, Workload } from "./workload.ts";

export interface TrialOptions {
  readonly kind: ClusterKind;
  readonly addressKinds: readonly AddressKind[];
  readonly folder: string;
  readonly seed: number;
  readonly durationMs: number;
  readonly faults: Readonly<Record<string, Fault>>;
  /** Receives each client under test before it is used. */
  readonly onClient: (client: MetaStoreClient) => void;
}

const root = { name: "root", password: "root password" };
/** The user of the clients under test, who may access only the keys under `namespace`. */
const user = { name: "app", password: "app password" };
const namespace = "app/";
/** Maximum time for each step without faults, in milliseconds. */
const STEP_MS_MAX = 60_000;

export class Trial {
  readonly counts = new Map<string, number>();
  /** The clients of each kind of address. */
  readonly workloads = new Map<ClientHost, Workload>();
  /** Writes the time through every member directly. Its outages are those of the cluster or of an overloaded host. */
  readonly witness: Workload;
  readonly #options: TrialOptions;
  readonly #journal: Journal = {
    history: [],
    writes: [],
    watches: [],
    follows: [],
    snapshots: [],
    unregistrations: [],
    holds: [],
    acknowledgements: [],
    store: new Map(),
    violations: [],
    count: (what) => void this.counts.set(what, (this.counts.get(what) ?? 0) + 1),
  };
  readonly #lockHistory = new History();
  /** For each member, the id of its latest process that has served a write. */
  readonly #startedPids = new Map<Member, number>();
  readonly #startMs = hostNowMs();

  constructor(options: TrialOptions) {
    this.#options = options;
    this.witness = new Workload("cluster", connect, this.#journal, createPrng(options.seed));
  }

  /** Returns the violations. */
  async run(): Promise<string[]> {
    const journal = this.#journal;
    countCombinedGets(journal);
    await this.#runCluster().catch((error) => {
      this.#log(`the run failed: ${error.message}`);
      journal.violations.push(`the run failed: ${error.stack}`);
    });
    return [
      ...journal.violations,
      ...(this.counts.has(combinedGets) ? [] : ["the clients have combined no gets"]),
      ...findViolations(journal),
      ...findOverlaps(journal.holds),
      ...this.#lockHistory.violations,
      ...this.#lockHistory.findFalseHolds(journal.holds),
      ...this.#describeOutages(),
    ];
  }

  async #runCluster(): Promise<void> {
    const { kind, folder, seed } = this.#options;
    const { flags, tls } = await createCertificates(folder);
    const cluster = await Cluster.start({
      kind,
      size: 3,
      folder,
      seed,
      hasTlsPort: true,
      adminUser: root,
      flags: [...flags, "--bcrypt-cost=4"],
      ...(kind === "metastore" && { storage: "mixed" }),
    });
    const direct = connect({
      endpoints: cluster.members.map(({ endpoint }) => endpoint),
      user: root,
      namespace,
    });
    let sampler: NodeJS.Timeout | undefined;
    try {
      await prepareStore(cluster.members[0]!);
      this.#recordHistory(direct);
      this.#log("the members are ready");
      await this.#startClients(cluster, tls, direct);
      await this.#untilAllAcquire();
      sampler = setInterval(() => this.#sampleOutages(cluster), 100);
      await this.#injectFaults(cluster, direct);
      await this.#untilAllAcquire();
      clearInterval(sampler);
      await this.#finish(direct);
    } finally {
      clearInterval(sampler);
      for (const workload of [this.witness, ...this.workloads.values()]) workload.destroy();
      for (const host of this.workloads.keys()) host.close();
      direct.destroy();
      await cluster.close();
    }
  }

  #recordHistory(direct: MetaStoreClient): void {
    const { history, store, violations } = this.#journal;
    direct
      .watch(allKeys, { startRevision: 1 })
      .on("event", (event) => {
        const change = toChange(event);
        history.push(change);
        applyChange(store, change);
        if (/^(lock|election|fenced)\//.test(change.key)) this.#lockHistory.add(event);
      })
      .on("error", (error) => violations.push(`the history is incomplete: ${error.message}`));
  }

  async #startClients(cluster: Cluster, tls: TlsOptions, direct: MetaStoreClient): Promise<void> {
    for (const member of cluster.members) {
      this.witness.probe("write", 1_500, async () => {
        const { pid } = member.process;
        await member.admin.client.put(`${namespace}${clockKey}`, String(hostNowMs()));
        this.#startedPids.set(member, pid);
      });
    }
    const { addressKinds } = this.#options;
    for (const [index, kind] of addressKinds.entries()) {
      const seed = this.#options.seed * addressKinds.length + index;
      const host = await ClientHost.start(kind, cluster.members, createPrng(seed));
      const connectClient = (): MetaStoreClient => {
        const client = connect({ endpoints: host.endpoints, tls, user, namespace });
        this.#options.onClient(client);
        return client;
      };
      const workload = new Workload(kind, connectClient, this.#journal, createPrng(seed));
      this.workloads.set(host, workload);
      const client = workload.connect();
      startCalls(workload, client);
      startGets(workload, client, direct);
      startRecipes(workload, client);
      await startStreams(workload, client);
    }
  }

  #hasStarted(member: Member): boolean {
    return this.#startedPids.get(member) === member.process.pid;
  }

  #sampleOutages({ members, upMembers, links }: Cluster): void {
    const quorum = quorumMembers({
      running: upMembers.filter((member) => this.#hasStarted(member)),
      memberCount: members.length,
      isLinked: (from, to) => links.faultOf(from.name, to.name, true) === undefined,
    });
    const nowMs = hostNowMs();
    this.witness.meter("write").sample(nowMs, quorum.length > 0);
    for (const [host, { meters }] of this.workloads) {
      const canReachQuorum = quorum.some((member) => host.reaches(member));
      for (const meter of meters.values()) meter.sample(nowMs, canReachQuorum);
    }
  }

  async #injectFaults(cluster: Cluster, direct: MetaStoreClient): Promise<void> {
    const { seed, durationMs, faults } = this.#options;
    const prng = createPrng(seed);
    const hosts = [...this.workloads.keys()];
    const pending: string[] = [];
    const unused = new Set(Object.keys(faults));
    for (const endMs = hostNowMs() + durationMs; hostNowMs() < endMs;) {
      if (pending.length === 0) pending.push(...shuffled(Object.keys(faults), prng));
      const name = pending.shift()!;
      unused.delete(name);
      this.#log(name);
      await faults[name]!({
        cluster,
        hosts,
        prng: createPrng(prng.below(2 ** 31)),
        loggedRevision: () => this.#loggedRevision,
        compact: (revision) => direct.kv.compact(revision).then(Boolean, () => false),
        log: (text) => this.#log(`  ${text}`),
      });
      this.#journal.count(`fault: ${name}`);
      for (const host of hosts) host.heal();
      cluster.endFaults();
      const haveStarted = () => cluster.members.every((member) => this.#hasStarted(member));
      await until(haveStarted, "all members serve writes", STEP_MS_MAX);
      await sleep(between(prng, 2_000, 4_000));
    }
    if (unused.size > 0) this.#log(`--minutes left no time for these faults: ${[...unused].join(", ")}`);
  }

  /** Waits until each host has acquired the lock and the leadership again, which no leftover key may prevent. */
  async #untilAllAcquire(): Promise<void> {
    const { holds } = this.#journal;
    const earlierCount = holds.length;
    for (const { name } of this.workloads.values()) {
      for (const queue of queues) {
        const hasAcquired = () =>
          holds.slice(earlierCount).some((hold) => hold.contender === name && hold.queue === queue);
        await until(hasAcquired, `${name} has acquired the ${queue} without faults`, STEP_MS_MAX);
      }
    }
  }

  /** Ends the writes, waits until the streams have caught up, and checks that closed clients leave nothing behind. */
  async #finish(direct: MetaStoreClient): Promise<void> {
    const workloads = [this.witness, ...this.workloads.values()];
    const expect = (what: string, isReached: () => boolean): Promise<unknown> =>
      until(isReached, what, STEP_MS_MAX).catch((error) => this.#journal.violations.push(error.message));
    const completeHistory = async (): Promise<void> => {
      const { revision } = await untilSucceeds(() => direct.put("end", ""), STEP_MS_MAX);
      await until(() => this.#loggedRevision >= revision, "the history is complete", STEP_MS_MAX);
    };
    for (const workload of workloads) workload.stop();
    await expect("all calls have ended", () => workloads.every(({ isIdle }) => isIdle));
    await completeHistory();
    await Promise.all(
      workloads.flatMap(({ name, goals }) =>
        goals.map(({ what, isReached }) => expect(`${what} (${name})`, isReached)),
      ),
    );
    await Promise.all(workloads.map((workload) => workload.close()));
    await expect("the keys of the locks, elections and sessions are deleted", () =>
      [...this.#journal.store.keys()].every((key) => !/^(lock|election|sessions)\//.test(key)),
    );
    await expect("the clients have closed their connections", () =>
      [...this.workloads.keys()].every(({ connectedMembers }) => connectedMembers.length === 0),
    );
    await completeHistory();
  }

  #describeOutages(): string[] {
    return [this.witness, ...this.workloads.values()].flatMap(({ name, meters }) =>
      [...meters].flatMap(([operation, { excessiveOutages }]) =>
        excessiveOutages.map(
          ({ durationMs, fromMs, failure }) =>
            `${name}: ${operation} was unavailable for ${(durationMs / 1_000).toFixed(1)} s from ${this.#timeOf(fromMs)}; last failure: ${failure}`,
        ),
      ),
    );
  }

  get #loggedRevision(): number {
    return this.#journal.history.at(-1)?.revision ?? 0;
  }

  #log(text: string): void {
    console.log(`${this.#timeOf(hostNowMs()).padStart(8)}  ${this.#options.kind}: ${text}`);
  }

  #timeOf(timeMs: number): string {
    return `${((timeMs - this.#startMs) / 1_000).toFixed(1)} s`;
  }
}

/** Returns the flags of members that require client certificates, and the matching options of a client. */
async function createCertificates(folder: string): Promise<{ flags: string[]; tls: TlsOptions }> {
  const ca = await createCa("client-faults CA");
  const member = await certificate("member", { issuer: ca, hosts: ["127.0.0.1", clusterName] });
  const { cert, key } = await certificate("client", { issuer: ca });
  mkdirSync(folder, { recursive: true });
  const files = { "trusted-ca-file": ca.cert, "cert-file": member.cert, "key-file": member.key };
  const flags = Object.entries(files).map(([flag, content]) => {
    const path = join(folder, `${flag}.pem`);
    writeFileSync(path, content, { mode: 0o600 });
    return `--${flag}=${path}`;
  });
  return { flags, tls: { ca: ca.cert, cert, key } };
}

/** Creates the accounts at revision 2, creates the users, and enables authentication. */
async function prepareStore({ endpoint }: Member): Promise<void> {
  await using client = connect({ endpoints: endpoint, namespace, timeoutMs: STEP_MS_MAX });
  const balance = String(TOTAL_BALANCE / accounts.length);
  await client.txn({ then: accounts.map((key) => op.put(key, balance)) });
  for (const { name, password } of [root, user]) {
    await client.auth.userAdd(name, password);
    await client.auth.roleAdd(name);
    await client.auth.userGrantRole(name, name);
  }
  await client.auth.roleGrantPermission(user.name, "readWrite", prefix(namespace));
  await client.auth.enable();
}
