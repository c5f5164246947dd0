/**
 * Runs a Kubernetes control plane on one store: kube-apiserver, the controller manager, the scheduler, and
 * kwok, which acts as the kubelet of every node.
 */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { findProgram } from "../../../support/harness/index.ts";
import { Program } from "../../../support/harness/program.ts";
import { usageOf } from "../../../support/harness/server-process.ts";
import { ApiServer, argumentsOf, type Flags } from "./api-server.ts";

const PROGRAMS = ["kube-apiserver", "kube-controller-manager", "kube-scheduler", "kwok"] as const;
/** Client-side rate limit that the host cannot reach, in requests per second. */
const REQUEST_RATE_MAX = 5_000;

/**
 * kwok's configuration. Its default stages rewrite the status of every node twice a minute, which is ten times as
 * often as a kubelet does. This stage writes the status once.
 */
const kwokConfiguration = [
  {
    apiVersion: "config.kwok.x-k8s.io/v1alpha1",
    kind: "KwokConfiguration",
    options: { podPlayStageParallelism: 32, nodeLeaseParallelism: 8 },
  },
  {
    apiVersion: "kwok.x-k8s.io/v1alpha1",
    kind: "Stage",
    metadata: { name: "report-ready" },
    spec: {
      resourceRef: { apiGroup: "v1", kind: "Node" },
      selector: { matchExpressions: [{ key: ".status.conditions", operator: "DoesNotExist" }] },
      next: { statusTemplate: JSON.stringify({ conditions: [{ type: "Ready", status: "True" }] }) },
    },
  },
];

/** Returns the reason why a control plane cannot run on this host, if there is one. */
export function missingControlPlane(): string | undefined {
  if (process.platform !== "linux") return "the Kubernetes control plane runs only on Linux";
  const missing = PROGRAMS.filter((name) => findProgram(name) === undefined);
  if (missing.length === 0) return undefined;
  return `not on the PATH: ${missing.join(", ")}. Install Kubernetes' server binaries, and run "go install sigs.k8s.io/kwok/cmd/kwok@v0.7.0".`;
}

/**
 * Returns the command line of a component. The components need far more CPU than the store and share its
 * host, so they run at a lower priority and collect garbage less often.
 */
function commandOf(name: (typeof PROGRAMS)[number], flags: Flags = {}): string[] {
  return ["nice", "-n", "5", "env", "GOGC=200", name, ...argumentsOf(flags)];
}

/** Starts a kube-apiserver without request limits on the store at `endpoint` (host:port). */
export function startApiServer(folder: string, endpoint: string, flags: Flags): Promise<ApiServer> {
  return ApiServer.start(commandOf("kube-apiserver"), folder, {
    "etcd-servers": `http://${endpoint}`,
    "enable-priority-and-fairness": false,
    "max-requests-inflight": 0,
    "max-mutating-requests-inflight": 0,
    ...flags,
  });
}

/** Starts a controller manager, whose log goes to `folder`. */
function startControllerManager(folder: string, apiServer: ApiServer): Program {
  const kubeconfig = join(folder, "controller-manager.kubeconfig");
  writeFileSync(kubeconfig, apiServer.kubeconfig);
  const command = commandOf("kube-controller-manager", {
    kubeconfig,
    "secure-port": 0,
    "kube-api-qps": REQUEST_RATE_MAX,
    "kube-api-burst": REQUEST_RATE_MAX,
    // A restart of the only API server must neither stop this process nor make the nodes unready.
    "leader-elect": false,
    "node-monitor-grace-period": "1h",
  });
  return new Program(command, { logPath: join(folder, "kube-controller-manager.log") });
}

export class ControlPlane {
  readonly apiServer: ApiServer;
  readonly #clients: readonly Program[];

  private constructor(apiServer: ApiServer, clients: readonly Program[]) {
    this.apiServer = apiServer;
    this.#clients = clients;
  }

  /** Starts all components, and waits until kube-apiserver is ready. Their logs go to `folder`. */
  static async start(folder: string, endpoint: string, apiServerFlags: Flags): Promise<ControlPlane> {
    const apiServer = await startApiServer(folder, endpoint, apiServerFlags);
    const file = (name: string, text: string): string => {
      writeFileSync(join(folder, name), text);
      return join(folder, name);
    };
    const run = (name: (typeof PROGRAMS)[number], flags: Flags): Program =>
      new Program(commandOf(name, flags), { logPath: join(folder, `${name}.log`) });
    const kubeconfig = file("kubeconfig", apiServer.kubeconfig);
    const scheduler = {
      apiVersion: "kubescheduler.config.k8s.io/v1",
      kind: "KubeSchedulerConfiguration",
      clientConnection: { kubeconfig, qps: REQUEST_RATE_MAX, burst: REQUEST_RATE_MAX },
      leaderElection: { leaderElect: false },
      // Without scoring, the scheduler takes the nodes in turn. The store receives the same requests.
      parallelism: 1,
      profiles: [
        { plugins: { preScore: { disabled: [{ name: "*" }] }, score: { disabled: [{ name: "*" }] } } },
      ],
    };
    return new ControlPlane(apiServer, [
      startControllerManager(folder, apiServer),
      run("kube-scheduler", { config: file("scheduler.json", JSON.stringify(scheduler)), "secure-port": 0 }),
      run("kwok", {
        kubeconfig,
        config: file("kwok.yaml", kwokConfiguration.map((each) => `---\n${JSON.stringify(each)}\n`).join("")),
        v: "WARN",
        "manage-all-nodes": true,
        cidr: "10.128.0.1/9",
        // As with a kubelet, each node renews its Lease object every ten seconds.
        "node-lease-duration-seconds": 40,
      }),
    ]);
  }

  /** Throws if a component has exited. */
  assertRunning(): void {
    for (const { isRunning, status, process } of this.#programs)
      if (!isRunning) throw new Error(`exited with ${status}: ${process.spawnargs.join(" ")}`);
  }

  /** Returns the CPU time of the components since each was last started. */
  cpuMs(): number {
    this.assertRunning();
    return this.#programs.reduce((sum, { process }) => sum + usageOf(process.pid!).cpuMs, 0);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.kill()));
    await this.apiServer.stop();
  }

  get #programs(): readonly Program[] {
    return [this.apiServer.program, ...this.#clients];
  }
}
