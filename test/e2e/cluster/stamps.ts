/**
 * Checks on real processes that all members report the same author, time and note of every version:
 * npm test -- stamps [--keep]
 *
 * A cluster with both engines sends snapshots from each engine to the other, is compacted and is restarted. etcd
 * receives the same writes, and must have the same HashKV. Requires etcd and `npm run build`.
 * Ends with "N passed, N failed, N skipped".
 */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { connect, type MetaStoreClient, prefix, type Stamp } from "../../../src/client/index.ts";
import { checkBuild, findProgram, ServerProcess } from "../../support/harness/index.ts";
import { untilSucceeds } from "../../support/harness/polling.ts";
import { skipSuite } from "../../support/harness/summary.ts";
import { Cluster, type Member } from "./harness/index.ts";

const { values: flags } = parseArgs({ options: { keep: { type: "boolean", default: false } } });

const LIMIT_MS = 60_000;
/** With these flags, a member that misses one call of `write` needs a snapshot. */
const SERVER_FLAGS = ["--snapshot-count", "10", "--snapshot-catchup-entries", "5", "--bcrypt-cost", "4"];
const WRITES_PER_STEP = 60;
const USERS = ["root", "zoë", "bob"];

/** A version that was written, with the stamp that it must have. */
interface Written {
  readonly key: string;
  readonly revision: number;
  readonly isDeletion: boolean;
  stamp: Omit<Stamp, "time"> | undefined;
  /** The time that was first reported. */
  time?: Date | undefined;
}

class Scenario {
  readonly #cluster: Cluster;
  readonly #etcd: MetaStoreClient;
  readonly #written: Written[] = [];
  #hasAuth = false;
  passed = 0;

  constructor(cluster: Cluster, etcd: MetaStoreClient) {
    this.#cluster = cluster;
    this.#etcd = etcd;
  }

  async run(): Promise<void> {
    const { members } = this.#cluster;
    const [memory, rocksdb] = members as [Member, Member];
    await this.#step("all members record stamps from the first write", () => this.#write());
    await this.#step("the author is the user once authentication is enabled", async () => {
      await this.#enableAuth();
      await this.#write();
    });
    await this.#step("a snapshot carries stamps from memory to RocksDB", () =>
      this.#transfer(memory, rocksdb),
    );
    await this.#step("a snapshot carries stamps from RocksDB to memory", () =>
      this.#transfer(rocksdb, memory),
    );
    await this.#step("the remaining versions keep their stamps in a compaction", () => this.#compact());
    await this.#step("a snapshot carries the stamps of compacted revisions", () =>
      this.#transfer(memory, rocksdb),
    );
    await this.#step("the stamps survive a crash of all members", async () => {
      await this.#write();
      await Promise.all(members.map((member) => member.kill()));
      await this.#cluster.heal(LIMIT_MS);
    });
  }

  async #step(title: string, work: () => Promise<void>): Promise<void> {
    await work();
    for (const member of this.#cluster.members)
      await this.#as("root", member, (client) => this.#check(client));
    const stamped = this.#written.filter(({ stamp }) => stamp !== undefined).length;
    console.log(`ok: ${title} (${this.#written.length} versions, ${stamped} with a stamp)`);
    this.passed++;
  }

  /** Compares one member's stamps with the expected ones, and its hash with etcd's. */
  async #check(client: MetaStoreClient): Promise<void> {
    const { revision } = this.#written.at(-1)!;
    // This linearizable read waits until the member has applied the last compaction.
    await client.get("key/0");
    const stamps = await client.stamps(this.#written);
    for (const [i, version] of this.#written.entries()) {
      const name = `${version.key} at revision ${version.revision}`;
      version.time ??= stamps[i]?.time;
      assert.deepEqual(stamps[i], version.stamp && { ...version.stamp, time: version.time }, name);
      assert.ok(version.stamp === undefined || version.time !== undefined, `${name} has no time`);
    }
    const hashes = [await client.maintenance.hashKv(revision), await this.#etcd.maintenance.hashKv(revision)];
    assert.equal(hashes[0]!.hash, hashes[1]!.hash, `HashKV at revision ${revision}`);
  }

  /** Writes through each running member, as each user in turn. */
  async #write(): Promise<void> {
    const members = this.#cluster.upMembers;
    for (let i = 0; i < WRITES_PER_STEP; i++) {
      const count = this.#written.length;
      const user = USERS[Math.floor(i / members.length) % USERS.length]!;
      const note = i % 4 === 0 ? "" : `change ${count} ✓`;
      const isDeletion = i % 5 === 4;
      // Every other key is written only once, so that its version outlives the compaction.
      const key = isDeletion
        ? this.#written.at(-1)!.key
        : i % 2
          ? `key/${count % 7}/value`
          : `once/${count}/value`;
      const change = async (client: MetaStoreClient): Promise<number> =>
        (await (isDeletion ? client.delete(prefix(key), { note }) : client.put(key, `${count}`, { note })))
          .revision;
      const revision = await this.#as(user, members[i % members.length]!, change);
      assert.equal(await change(this.#etcd), revision);
      const author = this.#hasAuth
        ? ({ author: user, authorKind: "user" } as const)
        : ({ author: "127.0.0.1", authorKind: "address" } as const);
      this.#written.push({
        key,
        revision,
        isDeletion,
        stamp: { ...author, note },
      });
    }
  }

  async #transfer(from: Member, to: Member): Promise<void> {
    const snapshotsOf = (): number => logOf(to).split("applied snapshot").length;
    const before = snapshotsOf();
    await this.#lead(from);
    // A leader keeps entries for a follower that was recently active, so it can take several rounds.
    do {
      await to.stop();
      await this.#write();
      await this.#restart(to);
      await this.#as("root", to, (client) => client.get("key/0"));
      assert.ok(this.#written.length < 100 * WRITES_PER_STEP, `${to.name} never needed a snapshot`);
    } while (snapshotsOf() === before);
    const { leader } = await this.#as("root", to, (client) => client.maintenance.status());
    assert.equal(leader, from.id, `${from.name} must have sent the snapshot`);
  }

  async #compact(): Promise<void> {
    const { revision } = this.#written.at(-10)!;
    await this.#as("root", this.#cluster.members[0]!, async ({ kv }) => {
      await kv.compact(revision, { physical: true });
      // Otherwise the change log would supply the stamps that the store is meant to keep.
      await kv.compact(revision, { forget: true });
    });
    await this.#etcd.kv.compact(revision, { physical: true });
    for (const version of this.#written.filter((each) => each.revision < revision)) {
      const newest = this.#written.findLast((each) => each.key === version.key && each.revision <= revision);
      if (version.isDeletion || version !== newest) version.stamp = undefined;
    }
  }

  async #enableAuth(): Promise<void> {
    await this.#as("root", this.#cluster.members[0]!, async ({ auth }) => {
      await auth.roleAdd("root");
      for (const name of USERS) {
        await auth.userAdd(name, "secret");
        await auth.userGrantRole(name, "root");
      }
      await auth.enable();
    });
    this.#hasAuth = true;
  }

  async #restart(member: Member): Promise<void> {
    await member.stop();
    member.spawn();
    await member.ready(LIMIT_MS);
  }

  async #lead(member: Member): Promise<void> {
    const move = () => this.#as("root", undefined, (client) => client.maintenance.moveLeader(member.id!));
    await untilSucceeds(move, LIMIT_MS);
  }

  /** Runs `work` with a new client of one member, or of all running members. */
  async #as<T>(
    name: string,
    member: Member | undefined,
    work: (client: MetaStoreClient) => Promise<T>,
  ): Promise<T> {
    const endpoints = (member ? [member] : this.#cluster.upMembers).map(({ endpoint }) => endpoint);
    const client = connect({ endpoints, user: { name, password: "secret" }, timeoutMs: LIMIT_MS });
    try {
      return await work(client);
    } finally {
      client.destroy();
    }
  }
}

function logOf({ folder }: Member): string {
  return readFileSync(join(folder, "server.log"), "utf8");
}

async function main(): Promise<number> {
  if (findProgram("etcd") === undefined) return skipSuite("stamps", "etcd is not on the PATH");
  checkBuild();
  const folder = mkdtempSync(join(tmpdir(), "metastore-stamps-"));
  const cleanups: (() => unknown)[] = [];
  let scenario: Scenario | undefined;
  let failed = 0;
  try {
    const etcd = await ServerProcess.start({ kind: "etcd", folder: join(folder, "etcd") });
    cleanups.push(() => etcd.kill());
    const options = { size: 3, folder, flags: SERVER_FLAGS, isProxied: false };
    const cluster = await Cluster.start({ ...options, kind: "metastore", storage: "mixed" });
    cleanups.push(() => cluster.close());
    scenario = new Scenario(cluster, connect({ endpoints: etcd.endpoint, timeoutMs: LIMIT_MS }));
    await scenario.run();
  } catch (error) {
    console.log("FAILED:", error);
    failed = 1;
  }
  for (const cleanUp of cleanups.reverse()) await cleanUp();
  if (failed > 0 || flags.keep) console.log(`\ndata and logs are kept in ${folder}`);
  else rmSync(folder, { recursive: true, force: true });
  console.log(`\n${scenario?.passed ?? 0} passed, ${failed} failed, 0 skipped`);
  return failed;
}

process.exit(await main());
