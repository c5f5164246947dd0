/** Starts a server under test as a single process or as a cluster, and gives both the same interface. */

import { mkdirSync } from "node:fs";
import { Cluster, type Member } from "../../test/e2e/cluster/harness/index.ts";
import { type ProcessUsage, ServerProcess } from "../../test/support/harness/index.ts";
import { until } from "../../test/support/harness/polling.ts";
import type { Program } from "../../test/support/harness/program.ts";
import { usageOf } from "../../test/support/harness/server-process.ts";
import { mergeStats, Probe, probeFlags, type RuntimeStats } from "./probe-client.ts";
import { Certificates, startArchiver } from "./production.ts";
import {
  certificateFile,
  commandLine,
  etcdHttpFlags,
  keyFile,
  launchPorts,
  QUOTA_FLAGS,
  type Security,
  type ServerUnderTest,
} from "./server-under-test.ts";

/** The total CPU time and resident memory of all server processes. */
export interface Usage extends ProcessUsage {
  /** In a cluster, the peak resident memory of the largest member. */
  readonly residentBytesMax?: number;
  readonly archiverCpuMs?: number | undefined;
}

/** A running server or cluster that the load generator sends requests to. */
export interface Deployment {
  /** Comma-separated list of host:port. Connections are distributed round-robin. */
  readonly endpoint: string;
  /** The load generator's flags for TLS and for the address of the JSON gateway. */
  readonly clientFlags: readonly string[];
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
  /** With "all", connections are distributed round-robin over all members, starting with the leader. */
  readonly to: "all" | "leader";
  readonly security: Security;
  readonly isProfiled?: boolean;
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
    const clientFlags = {
      plaintext: ["--gateway", `http://127.0.0.1:${httpPort}`],
      TLS: ["--cacert", certificateFile],
      "mutual TLS": ["--cacert", certificateFile, "--cert", certificateFile, "--key", keyFile],
    }[security];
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

/**
 * A cluster whose members connect directly, without the fault-injection proxies that tests use. With mutual TLS it is the
 * production cluster, in which the peers use certificates too, the quota is the default, and MetaStore has an archiver.
 */
class ClusterDeployment extends ProbedDeployment implements Deployment {
  readonly clientFlags: readonly string[];
  readonly #cluster: Cluster;
  readonly #certificates: Certificates | undefined;
  #archiver: Program | undefined;
  readonly #to: "all" | "leader";
  #leader: Member | undefined;
  #endpoints: readonly string[] = [];

  private constructor(
    cluster: Cluster,
    certificates: Certificates | undefined,
    probes: readonly Probe[],
    options: DeploymentOptions,
  ) {
    super(probes, options.isProfiled ?? false);
    this.#cluster = cluster;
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
    });
    const servers = isProbed ? cluster.members.map(({ process }) => process) : [];
    const deployment = new ClusterDeployment(
      cluster,
      certificates,
      await probesOf(serverUnderTest, folder, servers),
      options,
    );
    await deployment.settle();
    if (certificates !== undefined && kind === "metastore")
      deployment.#archiver = await startArchiver(folder, deployment.#endpoints, certificates);
    return deployment;
  }

  get endpoint(): string {
    return this.#endpoints.join(",");
  }

  usage(): Usage {
    const parts = this.#cluster.members.map(({ process }) => usageOf(process.pid));
    if (this.#archiver?.isRunning === false)
      throw new Error(`the archiver has exited: ${this.#archiver.describe()}`);
    const total = (key: keyof ProcessUsage): number => parts.reduce((sum, part) => sum + part[key], 0);
    return {
      cpuMs: total("cpuMs"),
      residentBytes: total("residentBytes"),
      residentBytesMax: Math.max(...parts.map((part) => part.residentBytesMax)),
      archiverCpuMs: this.#archiver && usageOf(this.#archiver.process.pid!).cpuMs,
    };
  }

  /** Finds the current leader, which may have changed since the last measurement. */
  async settle(): Promise<void> {
    const leader = await until(() => this.#findLeader(), "the cluster has a leader");
    const others = this.#cluster.members.filter((member) => member !== leader);
    const chosen = this.#to === "leader" ? [leader] : [leader, ...others];
    this.#leader = leader;
    this.#endpoints = chosen.map((member) => this.#endpointOf(member));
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
  }
}
