/** The processes of one seed: three members with authentication, and a `batch` that runs every command. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { connect, type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import { BatchProcess } from "../../support/harness/batch-process.ts";
import { until, untilSucceeds } from "../../support/harness/polling.ts";
import type { Storage } from "../../support/harness/storages.ts";
import { Cluster, type Member } from "../cluster/harness/index.ts";
import type { FaultFs } from "../disk/fault-fs.ts";
import { Model } from "./model.ts";

export const authorNames = ["deploy", "alice", "bob"];
export const GAP_EXIT_CODE = 8;
/** Number of Raft entries that a member can miss without needing a snapshot. */
export const CATCH_UP_ENTRIES = 50;
/** Maximum time that a member may take to fetch its missing changes. */
const FETCH_MS_MAX = 30_000;
const TIMEOUT_MS = 60_000;
const PASSWORD = "secret";

export interface Result<Json> {
  readonly exitCode: number;
  readonly json: Json;
  readonly stderr: string;
}

export function needsThinnedValue({ exitCode, stderr }: Result<unknown>): boolean {
  return exitCode === GAP_EXIT_CODE && stderr.includes("thinned");
}

export class Site {
  readonly cluster: Cluster;
  /** The file system for crashes during thinning. If it is set, the size limit forces thinning. */
  readonly faultFs: FaultFs | undefined;
  readonly model = new Model();
  /** The commands and the faults so far, for a failure report. */
  readonly log: string[] = [];
  /** The member that serves `root`, the authors and the model's watch. No fault hits it, so every write has a known outcome. */
  home: Member;
  root!: MetaStoreClient;
  /** The revision up to which the store has no history. */
  compactRevision = 1;
  readonly #batch: BatchProcess;
  /** The number of snapshots that each member had installed when its change log was last known to be complete. */
  readonly #completeAt = new Map<Member, number>();
  #clients: MetaStoreClient[] = [];
  #recorderFailure: unknown;

  private constructor(cluster: Cluster, folder: string, faultFs: FaultFs | undefined) {
    this.faultFs = faultFs;
    this.cluster = cluster;
    this.home = cluster.members[0]!;
    for (const member of cluster.members) this.#completeAt.set(member, 0);
    const env = {
      ...process.env,
      METASTORE_CONFIG: join(folder, "contexts.yaml"),
      XDG_STATE_HOME: folder,
      METASTORE_USER: `root:${PASSWORD}`,
    };
    this.#batch = new BatchProcess({ cwd: folder, env });
  }

  static async start(folder: string, storage: Storage, faultFs: FaultFs | undefined): Promise<Site> {
    const cluster = await Cluster.start({
      kind: "metastore",
      size: 3,
      folder,
      storage,
      isProxied: false,
      snapshotCount: CATCH_UP_ENTRIES,
      adminUser: { name: "root", password: PASSWORD },
      // The strict check would delay each change of the membership by several seconds.
      flags: [
        "--bcrypt-cost=4",
        `--snapshot-catchup-entries=${CATCH_UP_ENTRIES}`,
        "--strict-reconfig-check=false",
        ...(faultFs ? ["--change-log-max-size=1MiB"] : []),
      ],
    });
    return new Site(cluster, folder, faultFs);
  }

  async enableAuth(): Promise<void> {
    const { auth } = this.connect();
    for (const name of ["root", ...authorNames]) {
      await auth.userAdd(name, PASSWORD);
      await auth.userGrantRole(name, "root");
    }
    await auth.enable();
  }

  connect(name?: string): MetaStoreClient {
    const user = name === undefined ? {} : { user: { name, password: PASSWORD } };
    this.#clients.push(connect({ endpoints: [this.home.endpoint], timeoutMs: TIMEOUT_MS, ...user }));
    return this.#clients.at(-1)!;
  }

  /** Closes all clients, and continues the model with a watch on `member`. */
  moveHome(member: Member): void {
    this.#disconnect();
    this.home = member;
    this.root = this.connect("root");
    this.#record(this.root);
  }

  /** Runs a command once, whatever its exit code is. */
  async attempt<Json>(member: Member, line: string): Promise<Result<Json>> {
    this.log.push(`$ metastore ${line} # on ${member.name}`);
    const { exitCode, stdout, stderr } = await this.#batch.run(
      `${line} --endpoints ${member.endpoint} -o json`,
    );
    return { exitCode, json: stdout === "" ? undefined : JSON.parse(stdout), stderr };
  }

  /**
   * Runs a command. Repeats it while it reports a gap, if the member has joined or installed a snapshot.
   * @param onGap - Receives each result that reports a gap.
   */
  async run<Json>(
    member: Member,
    line: string,
    onGap?: (result: Result<Json>) => void,
  ): Promise<Result<Json>> {
    let lastGap = "";
    const probe = async () => {
      const result = await this.attempt<Json>(member, line);
      if (result.exitCode !== GAP_EXIT_CODE || needsThinnedValue(result)) return result;
      const isFetching = this.#completeAt.get(member) !== this.snapshotCountOf(member);
      assert.ok(isFetching, `${member.name} has no reason for a gap: ${result.stderr}`);
      lastGap = result.stderr;
      onGap?.(result);
      return undefined;
    };
    const result = await until(probe, () => `${member.name} has filled its gap: ${lastGap}`, FETCH_MS_MAX);
    assert.ok([0, 3, 6].includes(result.exitCode) || needsThinnedValue(result), result.stderr);
    // Every change of a seed is recent, so no command may leave out older ones.
    assert.doesNotMatch(result.stderr, /is no longer kept/);
    return result;
  }

  async expect<Json>(member: Member, line: string, onGap?: (result: Result<Json>) => void): Promise<Json> {
    const { exitCode, json, stderr } = await this.run(member, line, onGap);
    assert.equal(exitCode, 0, stderr);
    return json;
  }

  /** Returns the number of snapshots that a member has installed, over all its restarts. */
  snapshotCountOf({ folder }: Member): number {
    return readFileSync(join(folder, "server.log"), "utf8").split('"applied snapshot"').length - 1;
  }

  /** Runs a check that lists every change on a member. After it, the member may report no gap until its next snapshot. */
  async proveComplete(member: Member, check: () => Promise<void>): Promise<void> {
    const snapshotCount = this.snapshotCountOf(member);
    await check();
    this.#completeAt.set(member, snapshotCount);
  }

  /** Waits until the model has every write so far, and returns its revision. */
  async settle(): Promise<number> {
    const { revision } = (await this.root.kv.range("any")).header;
    await until(() => this.model.revision >= revision || this.#recorderFailure, "the watch has every write");
    assert.ifError(this.#recorderFailure);
    return this.model.revision;
  }

  moveLeaderHome(): Promise<void> {
    return untilSucceeds(async () => {
      const leader = await this.cluster.waitForLeader();
      if (leader !== this.home) await leader.admin.moveLeader(this.home.id!);
    });
  }

  async addMember(): Promise<Member> {
    const member = await this.cluster.add(true, TIMEOUT_MS);
    this.log.push(`${member.name} joins`);
    await this.cluster.promote(member, TIMEOUT_MS);
    await member.ready(TIMEOUT_MS);
    return member;
  }

  /** Kills a member at a moment at which it has exactly the revisions of the model, and returns the latest of them. */
  async killSettled(member: Member): Promise<number> {
    // An expiry just before the kill could reach the member but not the model. A lease that has ended cannot be renewed.
    const { leases } = this.root;
    await Promise.allSettled((await leases.list()).map((id) => leases.keepAliveOnce(id)));
    const { revision } = (await member.admin.client.kv.range("any")).header;
    await member.kill();
    await this.settle();
    return revision;
  }

  /** Kills the other members, and forces a new cluster from the data of `survivor`, which ends with `lastRevision`. */
  async recover(survivor: Member, lastRevision: number): Promise<void> {
    const { cluster, model } = this;
    this.#disconnect();
    const others = cluster.members.filter((member) => member !== survivor);
    await Promise.all(others.map((member) => cluster.discard(member)));
    survivor.process.wrapper = ["env", "METASTORE_FORCE_NEW_CLUSTER=true"];
    survivor.spawn();
    survivor.process.wrapper = [];
    await survivor.ready(TIMEOUT_MS);
    this.home = survivor;
    const { firstRevision, forkRevision } = (await this.connect("root").maintenance.timelines())[0]!;
    assert.ok(firstRevision > model.revision, "the recovery has begun no timeline");
    // The recorded fork is the last revision that the survivor knew to be committed. It also keeps the later ones.
    assert.ok(forkRevision <= lastRevision, `the timeline forks at revision ${forkRevision}`);
    this.log.push(
      `${survivor.name} is forced at revision ${lastRevision}, and continues at ${firstRevision}`,
    );
    model.changes = model.changes.filter(({ revision }) => revision <= lastRevision);
    model.revision = this.compactRevision = firstRevision;
    // The flag acts again only after a start without it.
    this.#disconnect();
    await survivor.kill();
    survivor.spawn();
    await survivor.ready(TIMEOUT_MS);
  }

  async close(): Promise<void> {
    this.#disconnect();
    await Promise.all([this.cluster.close(), this.#batch.kill()]);
  }

  #disconnect(): void {
    for (const client of this.#clients.splice(0)) client.destroy();
  }

  #record(root: MetaStoreClient): void {
    const { model } = this;
    const follow = async (): Promise<void> => {
      for await (const events of root.watch(prefix(""), { startRevision: model.revision + 1 }).batches()) {
        const times = await root.commitTimes(events.map(({ revision }) => revision));
        if (!this.#clients.includes(root)) return;
        for (const [index, event] of events.entries()) model.add(event, times[index]!);
      }
    };
    follow().catch((error) => {
      if (this.#clients.includes(root)) this.#recorderFailure = error;
    });
  }
}
