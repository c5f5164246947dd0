/** Starts a server under test as a single process or as a cluster, and gives both the same interface. */

import { mkdirSync } from "node:fs";
import { Cluster, type Member } from "../../test/e2e/cluster/harness/index.ts";
import type { MemoryCgroup } from "../../test/e2e/memory/cgroup.ts";
import { type ProcessUsage, ServerProcess } from "../../test/support/harness/index.ts";
import { until } from "../../test/support/harness/polling.ts";
import type { Program } from "../../test/support/harness/program.ts";
import { usageOf } from "../../test/support/harness/server-process.ts";
import type { Relay } from "./generator.ts";
import { mergeStats, Probe, probeFlags, type RuntimeStats } from "./probe-client.ts";
import { Certificates, createMemberCgroup, startArchiver } from "./production.ts";
import {
  certificateFile,
  commandLine,
  etcdHttpFlags,
  launchPorts,
  QUOTA_FLAGS,
  type Security,
  type ServerUnderTest,
} from "./server-under-test.ts";
import { meanOf } from "./statistics.ts";

/** The total CPU time of all members, and the resident memory of the largest. */
export interface Usage extends ProcessUsage {
  /** In a cluster, the peak resident memory of the largest member. */
  readonly residentBytesMax?: number;
  readonly archiverCpuMs?: number | undefined;
}

/** The members that clients connect to. With "all", the leader comes first. */
export type Target = "all" | "leader" | "follower";

/** A running server or cluster that the load generator sends requests to. */
export interface Deployment {
  /** Comma-separated list of host:port. Connections are distributed round-robin. */
  readonly endpoint: string;
  /** The load generator's flags for TLS and for the address of the JSON gateway. */
  readonly clientFlags: readonly string[];
  /** The one-way delay that the relays between the members achieve, if there are any. */
  readonly peerDelayUs?: number | undefined;
  usage(): Usage;
  /** Prepares for a measurement. A cluster waits until it has a leader. */
  settle(): Promise<void>;
  /** Starts the measured period. `end()` stops it and returns the probes' statistics (undefined for etcd). */
  begin(): Promise<void>;
  end(): Promise<RuntimeStats | undefined>;
  kill(): Promise<void>;
}

export interface DeploymentOptions {
  readonly folder: string;
  readonly members: number;
  readonly to: Target;
  /** Starts a relay that delays the traffic to and from a peer port. */
  readonly startRelay?: ((port: number) => Promise<Relay>) | undefined;
  readonly security: Security;
  readonly isProfiled?: boolean;
  /** Whether the members of the production cluster may use all of the host's memory. */
  readonly isMemoryUnlimited?: boolean | undefined;
}

export function startDeployment(
  serverUnderTest: ServerUnderTest,
  options: DeploymentOptions,
): Promise<Deployment> {
  mkdirSync(options.folder, { recursive: true });
  return options.members > 1
    ? ClusterDeployment.start(serverUnderTest, options)
    : SingleDeployment.start(serverUnderTest, options);
}

/** Manages the probes of a deployment's processes. etcd processes have no probe. */
abstract class ProbedDeployment {
  readonly #probes: readonly Probe[];
  readonly #isProfiled: boolean;

  constructor(probes: readonly Probe[], isProfiled: boolean) {
    this.#probes = probes;
    this.#isProfiled = isProfiled;
  }

  async begin(): Promise<void> {
    await Promise.all(this.#probes.map((probe) => probe.begin(this.#isProfiled)));
  }

  async end(): Promise<RuntimeStats | undefined> {
    const parts = await Promise.all(this.#probes.map((probe) => probe.end()));
    return mergeStats([...parts.slice(this.leaderIndex), ...parts.slice(0, this.leaderIndex)]);
  }

  /** Index of the leader's process, whose CPU profile is listed first. */
  protected get leaderIndex(): number {
    return 0;
  }

  protected closeProbes(): void {
    for (const probe of this.#probes) probe.close();
  }
}

const nodeFlagsOf = (serverUnderTest: ServerUnderTest, folder: string): string[] =>
  serverUnderTest.kind === "etcd" ? [] : probeFlags(folder);

async function probesOf(
  serverUnderTest: ServerUnderTest,
  folder: string,
  servers: readonly ServerProcess[],
): Promise<Probe[]> {
  if (serverUnderTest.kind === "etcd") return [];
  return Promise.all(servers.map((server) => Probe.connect(folder, server.pid)));
}

class SingleDeployment extends ProbedDeployment implements Deployment {
  readonly endpoint: string;
  readonly clientFlags: readonly string[];
  readonly #server: ServerProcess;

  private constructor(
    server: ServerProcess,
    { endpoint, clientFlags }: Pick<Deployment, "endpoint" | "clientFlags">,
    probes: readonly Probe[],
    isProfiled: boolean,
  ) {
    super(probes, isProfiled);
    this.#server = server;
    this.endpoint = endpoint;
    this.clientFlags = clientFlags;
  }

  static async start(
    serverUnderTest: ServerUnderTest,
    options: DeploymentOptions,
  ): Promise<SingleDeployment> {
    const { folder, security, isProfiled = false } = options;
    if (security === "mutual TLS") throw new Error("the production workloads need more than one member");
    const ports = await launchPorts();
    const server = await ServerProcess.start({
      kind: "bare",
      folder,
      bareCommand: (clientPort) =>
        commandLine(serverUnderTest, {
          folder,
          clientPort,
          security,
          ...ports,
          nodeFlags: nodeFlagsOf(serverUnderTest, folder),
        }),
    });
    const httpPort = serverUnderTest.kind === "etcd" ? ports.httpPort : server.clientPort;
    const endpoint = security === "plaintext" ? server.endpoint : `127.0.0.1:${ports.tlsPort}`;
    const clientFlags =
      security === "plaintext"
        ? ["--gateway", `http://127.0.0.1:${httpPort}`]
        : ["--cacert", certificateFile];
    return new SingleDeployment(
      server,
      { endpoint, clientFlags },
      await probesOf(serverUnderTest, folder, [server]),
      isProfiled,
    );
  }

  usage(): ProcessUsage {
    return this.#server.usage();
  }

  settle(): Promise<void> {
    return Promise.resolve();
  }

  kill(): Promise<void> {
    this.closeProbes();
    return this.#server.kill();
  }
}

/** The cgroups and relays of a cluster's members. */
class Surroundings {
  readonly cgroups: MemoryCgroup[] = [];
  readonly relays: Relay[] = [];

  /** Must be called after the members have exited. */
  async close(): Promise<void> {
    await Promise.all(this.relays.map((relay) => relay.close()));
    for (const cgroup of this.cgroups) cgroup.remove();
  }
}

/**
 * A cluster whose members connect directly, without the fault-injection proxies that tests use. With mutual TLS it is the
 * production cluster, in which the peers use certificates too, the quota is the default, each member has the Helm
 * chart's memory limit, and MetaStore has an archiver.
 */
class ClusterDeployment extends ProbedDeployment implements Deployment {
  readonly clientFlags: readonly string[];
  readonly #cluster: Cluster;
  readonly #certificates: Certificates | undefined;
  #archiver: Program | undefined;
  readonly #to: Target;
  readonly #surroundings: Surroundings;
  #leader: Member | undefined;

  private constructor(
    cluster: Cluster,
    surroundings: Surroundings,
    certificates: Certificates | undefined,
    probes: readonly Probe[],
    options: DeploymentOptions,
  ) {
    super(probes, options.isProfiled ?? false);
    this.#cluster = cluster;
    this.#surroundings = surroundings;
    this.#certificates = certificates;
    this.clientFlags = certificates?.clientFlags("localhost") ?? [];
    this.#to = options.to;
  }

  static async start(
    serverUnderTest: ServerUnderTest,
    options: DeploymentOptions,
  ): Promise<ClusterDeployment> {
    const { kind, program } = serverUnderTest;
    if (kind === "transport") throw new Error("a bare transport cannot run as a cluster");
    const { folder, security } = options;
    if (security === "TLS") throw new Error("--tls supports only a single member");
    const certificates = security === "mutual TLS" ? await Certificates.issue(folder) : undefined;
    const flags =
      certificates === undefined
        ? serverUnderTest.flags
        : [
            ...serverUnderTest.flags.filter((flag) => !QUOTA_FLAGS.includes(flag)),
            ...certificates.memberFlags,
          ];
    // The probe wakes each member 500 times per second, which is more often than a single client does.
    const isProbed = certificates === undefined || options.isProfiled === true;
    const surroundings = new Surroundings();
    const cluster = await Cluster.start({
      kind,
      folder,
      // All members get the same flags, so the operating system chooses their HTTP ports.
      flags: kind === "etcd" ? [...flags, ...etcdHttpFlags(0)] : flags,
      ...(program === undefined ? {} : { program }),
      size: options.members,
      isProxied: false,
      hasTlsPort: certificates !== undefined,
      hasPeerTls: certificates !== undefined,
      nodeFlags: isProbed ? nodeFlagsOf(serverUnderTest, folder) : [],
      createWrapper: () => {
        if (certificates === undefined || options.isMemoryUnlimited) return [];
        const cgroup = createMemberCgroup();
        surroundings.cgroups.push(cgroup);
        return cgroup.wrapper;
      },
      startRelay: async (peerPort) => {
        const relay = await options.startRelay?.(peerPort);
        if (relay !== undefined) surroundings.relays.push(relay);
        return relay?.port ?? peerPort;
      },
    }).catch(async (error: unknown) => {
      await surroundings.close();
      throw error;
    });
    const servers = isProbed ? cluster.members.map(({ process }) => process) : [];
    const probes = await probesOf(serverUnderTest, folder, servers);
    const deployment = new ClusterDeployment(cluster, surroundings, certificates, probes, options);
    try {
      await deployment.settle();
      if (certificates !== undefined && kind === "metastore")
        deployment.#archiver = await startArchiver(folder, deployment.#endpointsOf("all"), certificates);
      return deployment;
    } catch (error) {
      await deployment.kill();
      throw error;
    }
  }

  get peerDelayUs(): number | undefined {
    const { relays } = this.#surroundings;
    return relays.length === 0 ? undefined : meanOf(relays.map(({ delayUs }) => delayUs));
  }

  get endpoint(): string {
    return this.#endpointsOf(this.#to).join(",");
  }

  usage(): Usage {
    const parts = this.#cluster.members.map(({ process }) => usageOf(process.pid));
    if (this.#archiver?.isRunning === false)
      throw new Error(`the archiver has exited: ${this.#archiver.describe()}`);
    return {
      cpuMs: parts.reduce((sum, part) => sum + part.cpuMs, 0),
      residentBytes: Math.max(...parts.map((part) => part.residentBytes)),
      residentBytesMax: Math.max(...parts.map((part) => part.residentBytesMax)),
      archiverCpuMs: this.#archiver && usageOf(this.#archiver.process.pid!).cpuMs,
    };
  }

  /** Finds the current leader, which may have changed since the last measurement. */
  async settle(): Promise<void> {
    this.#leader = await until(() => this.#findLeader(), "the cluster has a leader");
  }

  #endpointsOf(target: Target): string[] {
    const leader = this.#cluster.members.filter((member) => member === this.#leader);
    const followers = this.#cluster.members.filter((member) => member !== this.#leader);
    const chosen = { all: [...leader, ...followers], leader, follower: followers.slice(0, 1) }[target];
    return chosen.map((member) => this.#endpointOf(member));
  }

  async #findLeader(): Promise<Member | undefined> {
    if (this.#certificates === undefined) return this.#cluster.leader();
    for (const member of this.#cluster.members)
      if (await this.#certificates.isLeader(this.#endpointOf(member))) return member;
    return undefined;
  }

  #endpointOf(member: Member): string {
    return this.#certificates === undefined ? member.endpoint : `127.0.0.1:${member.tlsPort}`;
  }

  protected override get leaderIndex(): number {
    return this.#leader === undefined ? 0 : this.#cluster.members.indexOf(this.#leader);
  }

  async kill(): Promise<void> {
    this.closeProbes();
    await Promise.all([this.#archiver?.kill(), this.#cluster.close()]);
    await this.#surroundings.close();
  }
}
