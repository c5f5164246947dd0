/** Starts a server under test as a single process or as a cluster, and gives both the same interface. */

import { mkdirSync } from "node:fs";
import { Cluster } from "../../test/e2e/cluster/harness/index.ts";
import { type ProcessUsage, ServerProcess } from "../../test/support/harness/index.ts";
import { mergeStats, Probe, probeFlags, type RuntimeStats } from "./probe-client.ts";
import {
  certificateFile,
  commandLine,
  etcdHttpFlags,
  keyFile,
  launchPorts,
  type Security,
  type ServerUnderTest,
} from "./server-under-test.ts";

/** A running server or cluster that the load generator sends requests to. */
export interface Deployment {
  /** Comma-separated list of host:port. Connections are distributed round-robin. */
  readonly endpoint: string;
  /** The load generator's flags for TLS and for the address of the JSON gateway. */
  readonly clientFlags: readonly string[];
  /** Returns the total CPU time and resident memory of all server processes. */
  usage(): ProcessUsage;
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
      TLS: ["--ca", certificateFile],
      "mutual TLS": ["--ca", certificateFile, "--client-key", keyFile],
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

/** A cluster whose members connect directly, without the fault-injection proxies that tests use. */
class ClusterDeployment extends ProbedDeployment implements Deployment {
  readonly clientFlags = [];
  readonly #cluster: Cluster;
  readonly #to: "all" | "leader";
  #leader: Cluster["members"][number] | undefined;
  #endpoints: readonly string[] = [];

  private constructor(cluster: Cluster, probes: readonly Probe[], options: DeploymentOptions) {
    super(probes, options.isProfiled ?? false);
    this.#cluster = cluster;
    this.#to = options.to;
  }

  static async start(
    serverUnderTest: ServerUnderTest,
    options: DeploymentOptions,
  ): Promise<ClusterDeployment> {
    const { kind, program, flags } = serverUnderTest;
    if (kind === "transport") throw new Error("a bare transport cannot run as a cluster");
    if (options.security !== "plaintext") throw new Error("TLS is supported only with a single member");
    const { folder } = options;
    const cluster = await Cluster.start({
      kind,
      folder,
      // All members get the same flags, so the operating system chooses their HTTP ports.
      flags: kind === "etcd" ? [...flags, ...etcdHttpFlags(0)] : flags,
      ...(program === undefined ? {} : { program }),
      size: options.members,
      isProxied: false,
      nodeFlags: nodeFlagsOf(serverUnderTest, folder),
    });
    const servers = cluster.members.map(({ process }) => process);
    const deployment = new ClusterDeployment(
      cluster,
      await probesOf(serverUnderTest, folder, servers),
      options,
    );
    await deployment.settle();
    return deployment;
  }

  get endpoint(): string {
    return this.#endpoints.join(",");
  }

  usage(): ProcessUsage {
    const parts = this.#cluster.members.map(({ process }) => process.usage());
    const total = (key: keyof ProcessUsage): number => parts.reduce((sum, part) => sum + part[key], 0);
    return { cpuMs: total("cpuMs"), residentBytes: total("residentBytes") };
  }

  /** Finds the current leader, which may have changed since the last measurement. */
  async settle(): Promise<void> {
    const leader = await this.#cluster.waitForLeader();
    const others = this.#cluster.members.filter((member) => member !== leader);
    const chosen = this.#to === "leader" ? [leader] : [leader, ...others];
    this.#leader = leader;
    this.#endpoints = chosen.map(({ endpoint }) => endpoint);
  }

  protected override get leaderIndex(): number {
    return this.#leader === undefined ? 0 : this.#cluster.members.indexOf(this.#leader);
  }

  kill(): Promise<void> {
    this.closeProbes();
    return this.#cluster.close();
  }
}
