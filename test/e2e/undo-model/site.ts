/** The processes of one seed: a member with authentication, an archiver, and a `batch` that runs every command. */

import assert from "node:assert/strict";
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import type { ServerProcess } from "../../support/harness/index.ts";
import { settleIo, until } from "../../support/harness/polling.ts";
import { metastoreCommand, Program } from "../../support/harness/program.ts";
import { Model } from "./model.ts";

export const authorNames = ["deploy", "alice", "bob"];

export interface Result<Json> {
  readonly exitCode: number;
  readonly json: Json;
  readonly stderr: string;
}

export class Site {
  readonly model = new Model();
  /** The commands and the restores so far, for a failure report. */
  readonly log: string[] = [];
  root!: MetaStoreClient;
  /** The revision up to which the cluster has no history. */
  compactRevision = 1;
  readonly #server: ServerProcess;
  readonly #engine: string;
  readonly #programs: Program[] = [];
  readonly #batch: Program;
  #clients: MetaStoreClient[] = [];
  #lineCount = 0;
  #recorderFailure: unknown;

  constructor(server: ServerProcess, engine: string) {
    this.#server = server;
    this.#engine = engine;
    this.#batch = this.#spawn("batch --keep-going --timeout 1m");
  }

  async start(): Promise<void> {
    const { auth } = this.connect();
    for (const name of ["root", ...authorNames]) {
      await auth.userAdd(name, "secret");
      await auth.userGrantRole(name, "root");
    }
    await auth.enable();
    await this.#record();
  }

  /** Starts the archiver, and names its archive in the context of all later commands. */
  async startArchiver(): Promise<void> {
    const { publicKey } = await this.expect<{ publicKey: string }>("archive keygen key.txt");
    await this.expect(
      `context add test --endpoints ${this.#server.endpoint} --archive archive --identity key.txt --use`,
    );
    mkdirSync(join(this.#server.folder, "archive"));
    this.#spawn(`archive run archive --encrypt-to ${publicKey} --interval 1s --base-every 4s --timeout 1m`);
  }

  connect(name?: string): MetaStoreClient {
    const user = name === undefined ? {} : { user: { name, password: "secret" } };
    this.#clients.push(connect({ endpoints: [this.#server.endpoint], timeoutMs: 60_000, ...user }));
    return this.#clients.at(-1)!;
  }

  async run<Json>(line: string): Promise<Result<Json>> {
    const batch = this.#batch;
    [batch.stdout, batch.stderr, batch.output] = ["", "", ""];
    this.log.push(`$ metastore ${line}`);
    // A batch prints nothing after a command that succeeds, so a line that always fails marks the end.
    batch.process.stdin.write(`${line} -o json\narchive status .\n`);
    this.#lineCount += 2;
    await batch.prints(`line ${this.#lineCount} failed`, "stderr");
    await settleIo();
    const { stdout, stderr } = batch;
    const exitCode = Number(
      new RegExp(`line ${this.#lineCount - 1} failed with exit code (\\d+)`).exec(stderr)?.[1] ?? 0,
    );
    assert.ok(exitCode === 0 || exitCode === 3 || exitCode === 6, stderr);
    return { exitCode, json: stdout === "" ? undefined : JSON.parse(stdout), stderr };
  }

  async expect<Json>(line: string): Promise<Json> {
    const { exitCode, json, stderr } = await this.run<Json>(line);
    assert.equal(exitCode, 0, stderr);
    return json;
  }

  /** Waits until the model has every write so far, and returns its revision. */
  async settle(): Promise<number> {
    const { revision } = (await this.root.kv.range("any")).header;
    await until(() => this.model.revision >= revision || this.#recorderFailure, "the watch has every write");
    assert.ifError(this.#recorderFailure);
    return this.model.revision;
  }

  /** Waits until the archive has every write so far, and returns the last revision that it certainly has. */
  async awaitArchive(): Promise<number> {
    const revision = await this.settle();
    type Status = { newest?: { revision: number } } | undefined;
    const status = () => sleep(400).then(() => this.run<Status>("archive status archive"));
    await until(
      async () => ((await status()).json?.newest?.revision ?? 0) >= revision,
      "the archive is current",
    );
    return revision;
  }

  /** Kills the member, and replaces its data with a revision of the archive or with its latest point. Returns the fork. */
  async restore(revision: number | undefined): Promise<number> {
    // An expiry just before the kill could reach the archive but not the model. A lease that has ended cannot be renewed.
    const { leases } = this.root;
    await Promise.allSettled((await leases.list()).map((id) => leases.keepAliveOnce(id)));
    await this.settle();
    for (const client of this.#clients.splice(0)) client.destroy();
    await this.#server.kill();
    rmSync(join(this.#server.folder, "data"), { recursive: true });
    const point = revision === undefined ? "" : ` --rev ${revision}`;
    await this.expect(
      `archive restore archive --identity key.txt --data-dir data --storage ${this.#engine}${point}`,
    );
    this.#server.spawn();
    await this.#server.ready(60_000);
    return this.#record();
  }

  async close(): Promise<void> {
    for (const client of this.#clients.splice(0)) client.destroy();
    await Promise.all([this.#server, ...this.#programs].map((each) => each.kill()));
  }

  /** Continues the model with the cluster's current timeline, and returns the revision at which that timeline forks. */
  async #record(): Promise<number> {
    const { model } = this;
    const root = this.connect("root");
    this.root = root;
    const { firstRevision, forkRevision } = (await root.maintenance.timelines())[0]!;
    model.changes = model.changes.filter(({ revision }) => revision <= forkRevision);
    model.revision = this.compactRevision = Math.max(firstRevision, 1);
    const follow = async (): Promise<void> => {
      for await (const events of root.watch(prefix(""), { startRevision: model.revision + 1 }).batches()) {
        const times = await root.commitTimes(events.map(({ revision }) => revision));
        for (const [index, event] of events.entries()) model.add(event, times[index]!);
      }
    };
    follow().catch((error) => {
      if (this.#clients.includes(root)) this.#recorderFailure = error;
    });
    return forkRevision;
  }

  #spawn(line: string): Program {
    const cwd = this.#server.folder;
    const own = {
      METASTORE_CONFIG: join(cwd, "contexts.yaml"),
      XDG_STATE_HOME: cwd,
      METASTORE_USER: "root:secret",
    };
    this.#programs.push(
      new Program(metastoreCommand(line.split(" ")), { cwd, env: { ...process.env, ...own } }),
    );
    return this.#programs.at(-1)!;
  }
}
