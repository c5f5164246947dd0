/**
 * Runs Argo CD's application controller and repository server, with one Application whose source is a Git repository
 * that has a copy of a chart. The program `argocd` contains both, and an environment variable selects one.
 */
import assert from "node:assert/strict";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { freePorts } from "../../../support/harness/index.ts";
import { Program } from "../../../support/harness/program.ts";
import { permissiveDefinition } from "../chart.ts";
import { run } from "../tools.ts";
import { stateFolder } from "./cluster.ts";
import { apply, eventually, kubectl } from "./kubectl.ts";

const OWN_NAMESPACE = "argocd";
const SYNC_TIMEOUT_MS = 600_000;
const APPLICATION = [`--namespace=${OWN_NAMESPACE}`, "application/metastore"];

interface Status {
  readonly sync: { readonly status: string };
  readonly health: { readonly status: string };
  readonly operationState: { readonly phase: string; readonly message: string };
}

interface Application {
  readonly chartFolder: string;
  readonly valuesPath: string;
  readonly namespace: string;
}

export class ArgoCd {
  readonly #folder = mkdtempSync(join(stateFolder, "argo-cd-"));
  readonly #repository = join(this.#folder, "repository");
  readonly #programs: Program[] = [];
  readonly #application: Application;

  constructor(application: Application) {
    this.#application = application;
  }

  async start(): Promise<void> {
    cpSync(this.#application.chartFolder, this.#repository, { recursive: true });
    await this.#git("init", "--initial-branch=main");
    await this.#commit();
    await kubectl("delete", "namespace", OWN_NAMESPACE, "--ignore-not-found");
    await apply(
      ["Application", "AppProject"].map((kind) => permissiveDefinition("argoproj.io/v1alpha1", kind)),
    );
    await eventually(() => apply(this.#objects()));
    const [redis, server, serverMetrics, controllerMetrics] = await freePorts(4);
    const common = [`--redis=127.0.0.1:${redis}`];
    this.#start("redis-server", ["redis-server", "--bind", "127.0.0.1", "--port", `${redis}`, "--save", ""]);
    this.#start("argocd-repo-server", [
      ...["argocd", ...common, "--disable-tls"],
      ...[`--port=${server}`, `--metrics-port=${serverMetrics}`],
    ]);
    this.#start("argocd-application-controller", [
      ...["argocd", ...common, `--namespace=${OWN_NAMESPACE}`, `--metrics-port=${controllerMetrics}`],
      ...[`--repo-server=127.0.0.1:${server}`, "--repo-server-plaintext"],
    ]);
    await eventually(async () => assert.match((await this.#status()).sync.status, /Synced|OutOfSync/));
  }

  async stop(): Promise<void> {
    await Promise.all(this.#programs.map((program) => program.kill()));
    rmSync(this.#folder, { recursive: true });
  }

  /** Commits the values and syncs them. Resolves once the Application is synced and healthy. */
  async sync(): Promise<void> {
    const revision = await this.#commit();
    const patch = {
      operation: { sync: { revision, prune: true } },
      status: { operationState: null },
      metadata: { annotations: { "argocd.argoproj.io/refresh": "normal" } },
    };
    await kubectl("patch", ...APPLICATION, "--type=merge", `--patch=${JSON.stringify(patch)}`);
    const { phase, message } = await eventually(async () => {
      const { operationState } = await this.#status();
      assert.match(operationState.phase, /Succeeded|Failed|Error/, operationState.message);
      return operationState;
    }, SYNC_TIMEOUT_MS);
    if (phase !== "Succeeded") throw new Error(`the sync failed: ${message}`);
    await eventually(async () => {
      const { sync, health } = await this.#status();
      assert.deepEqual([sync.status, health.status], ["Synced", "Healthy"]);
    });
  }

  #objects(): object[] {
    const metadata = (name: string) => ({
      name,
      namespace: OWN_NAMESPACE,
      labels: { "app.kubernetes.io/part-of": "argocd" },
    });
    const apiVersion = "argoproj.io/v1alpha1";
    const destination = { server: "https://kubernetes.default.svc", namespace: this.#application.namespace };
    const helm = { valueFiles: ["own-values.yaml"] };
    const source = { repoURL: `file://${this.#repository}`, targetRevision: "main", path: ".", helm };
    return [
      { apiVersion: "v1", kind: "Namespace", metadata: { name: OWN_NAMESPACE } },
      { apiVersion: "v1", kind: "ConfigMap", metadata: metadata("argocd-cm") },
      {
        apiVersion: "v1",
        kind: "Secret",
        metadata: metadata("argocd-secret"),
        stringData: { "server.secretkey": "unused" },
      },
      {
        apiVersion,
        kind: "AppProject",
        metadata: metadata("default"),
        spec: { sourceRepos: ["*"], destinations: [destination] },
      },
      {
        apiVersion,
        kind: "Application",
        metadata: metadata("metastore"),
        spec: { project: "default", source, destination },
      },
    ];
  }

  #start(name: string, command: readonly string[]): void {
    const env = {
      ...process.env,
      ARGOCD_BINARY_NAME: name,
      // The controller runs outside a pod, and takes its credentials from KUBECONFIG.
      ARGOCD_FAKE_IN_CLUSTER: "true",
      ARGOCD_GPG_ENABLED: "false",
      TMPDIR: this.#folder,
    };
    const logPath = join(stateFolder, `${name}.log`);
    this.#programs.push(new Program(command, { cwd: this.#folder, env, logPath }));
  }

  async #status(): Promise<Status> {
    return JSON.parse(await kubectl("get", ...APPLICATION, "--output=json")).status;
  }

  async #commit(): Promise<string> {
    cpSync(this.#application.valuesPath, join(this.#repository, "own-values.yaml"));
    await this.#git("add", "--all");
    await this.#git("commit", "--allow-empty", "--message=Change the values");
    return (await this.#git("rev-parse", "HEAD")).trim();
  }

  #git(...args: string[]): Promise<string> {
    return run(
      "git",
      "-C",
      this.#repository,
      "-c",
      "user.name=Test",
      "-c",
      "user.email=test@example.com",
      ...args,
    );
  }
}
