/** The processes of one seed: MetaStore with a user for each author, or etcd with a recorder. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { BatchProcess, type CommandResult } from "../../support/harness/batch-process.ts";
import { until } from "../../support/harness/polling.ts";
import { metastoreCommand, Program } from "../../support/harness/program.ts";
import { RecorderProcess } from "../../support/harness/recorder-process.ts";
import { Cluster } from "../cluster/harness/index.ts";
import { Ledger } from "./ledger.ts";

export const stores = ["memory", "rocksdb", "etcd"] as const;
export type Store = (typeof stores)[number];

/** The user that lists and undoes. */
export const OPERATOR = "root";
export const PASSWORD = "secret";
export const TIMEOUT_MS = 120_000;
/** The flag with which a command reads only what etcd itself has kept. */
export const NO_RECORDER = "--changes=";
const users = [OPERATOR, "installer", "deploy", "alice", "bob", "mallory", "scheduler", "monitor", "sync"];

export class Site {
  readonly folder: string;
  readonly isEtcd: boolean;
  /** The commands and their output so far, for a failure report. */
  readonly log: string[] = [];
  ledger!: Ledger;
  recorder: RecorderProcess | undefined;
  compactRevision = 0;
  readonly #cluster: Cluster;
  readonly #batch: BatchProcess;
  readonly #clients = new Map<string, MetaStoreClient>();
  readonly #programs: Program[] = [];
  #turn = 0;

  private constructor(cluster: Cluster, folder: string) {
    this.#cluster = cluster;
    this.folder = folder;
    this.isEtcd = cluster.kind === "etcd";
    this.#batch = new BatchProcess({ cwd: folder, env: this.#environmentOf(OPERATOR) });
  }

  static async start(folder: string, store: Store, size: number): Promise<Site> {
    const server = store === "etcd" ? { kind: store } : ({ kind: "metastore", storage: store } as const);
    const cluster = await Cluster.start({
      ...server,
      size,
      folder,
      isProxied: false,
      flags: ["--bcrypt-cost=4"],
    });
    const site = new Site(cluster, folder);
    await (site.isEtcd ? site.startRecorder() : site.#enableAuth());
    site.ledger = new Ledger(site.clientOf(OPERATOR));
    return site;
  }

  /** Returns each member's endpoint in turn. */
  nextEndpoint(): string {
    const { members } = this.#cluster;
    return members[this.#turn++ % members.length]!.endpoint;
  }

  clientOf(name: string): MetaStoreClient {
    const user = this.isEtcd ? {} : { user: { name, password: PASSWORD } };
    if (!this.#clients.has(name))
      this.#clients.set(name, connect({ endpoints: this.nextEndpoint(), timeoutMs: TIMEOUT_MS, ...user }));
    return this.#clients.get(name)!;
  }

  /** Starts a command in a process of its own. */
  spawn(user: string, words: readonly string[], variables: NodeJS.ProcessEnv = {}): Program {
    this.log.push(
      `${user}$ ${[...Object.entries(variables).map((pair) => pair.join("=")), "metastore", ...words].join(" ")}`,
    );
    const env = { ...this.#environmentOf(user), ...variables };
    this.#programs.push(new Program(metastoreCommand(words), { cwd: this.folder, env }));
    return this.#programs.at(-1)!;
  }

  async resultOf(program: Program): Promise<CommandResult> {
    program.process.stdin.end();
    await until(
      () => !program.isRunning,
      () => program.describe(),
      TIMEOUT_MS,
    );
    return this.#logged({ exitCode: Number(program.status), stdout: program.stdout, stderr: program.stderr });
  }

  /** Runs a command of the operator that reads the history, by default as a line of a batch. */
  async operate(words: readonly string[], { isProcess = false } = {}): Promise<CommandResult> {
    const all =
      this.recorder === undefined || words.includes(NO_RECORDER)
        ? words
        : [...words, "--changes", this.recorder.path];
    if (isProcess) return this.resultOf(this.spawn(OPERATOR, all));
    this.log.push(`batch> ${all.join(" ")}`);
    return this.#logged(await this.#batch.run(all.map((word) => `'${word}'`).join(" ")));
  }

  /** Returns the JSON of a command that must succeed. */
  async read<Json>(words: readonly string[]): Promise<Json> {
    const { exitCode, stdout, stderr } = await this.operate([...words, "--json"]);
    assert.equal(exitCode, 0, `${words.join(" ")}: ${stderr}`);
    return JSON.parse(stdout);
  }

  async compact(): Promise<void> {
    if (this.compactRevision === this.ledger.revision) return;
    if (this.recorder?.program.isRunning) await this.recorder.caughtUp();
    this.compactRevision = this.ledger.revision;
    this.log.push(`compaction at revision ${this.compactRevision}`);
    await this.clientOf(OPERATOR).kv.compact(this.compactRevision, { physical: true });
  }

  async startRecorder(): Promise<void> {
    this.recorder = await RecorderProcess.start(join(this.folder, "changes"), [
      "--endpoints",
      this.nextEndpoint(),
    ]);
    await this.recorder.caughtUp();
  }

  async close(): Promise<void> {
    for (const client of this.#clients.values()) client.destroy();
    await Promise.all([this.#batch, this.recorder?.program, ...this.#programs].map((each) => each?.kill()));
    await this.#cluster.close();
  }

  async #enableAuth(): Promise<void> {
    const client = connect({ endpoints: this.nextEndpoint(), timeoutMs: TIMEOUT_MS });
    for (const name of users) {
      await client.auth.userAdd(name, PASSWORD);
      await client.auth.userGrantRole(name, "root");
    }
    await client.auth.enable();
    client.destroy();
  }

  #environmentOf(user: string): NodeJS.ProcessEnv {
    return {
      ...process.env,
      METASTORE_CONFIG: join(this.folder, "contexts.yaml"),
      XDG_STATE_HOME: this.folder,
      METASTORE_ENDPOINTS: this.nextEndpoint(),
      METASTORE_TIMEOUT: `${TIMEOUT_MS}ms`,
      ...(!this.isEtcd && { METASTORE_USER: `${user}:${PASSWORD}` }),
    };
  }

  #logged(result: CommandResult): CommandResult {
    this.log.push(`${result.stdout.slice(0, 4_000)}${result.stderr}exit code ${result.exitCode}`);
    return result;
  }
}
