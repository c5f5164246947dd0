/**
 * Scenarios for a member whose store is full. Filling takes the longest, so all scenarios share one store, and each
 * leaves it full for the next. `run.ts` runs them under a memory limit.
 */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { connect, type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import { limits } from "../../../src/lib/limits.ts";
import {
  Message,
  putMessage,
  RawClient,
  repositoryRoot,
  type ServerProcess,
} from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import { fieldsOf, revisionOf } from "../../support/harness/wire.ts";
import type { Member } from "../cluster/harness/index.ts";
import { ATTACKED_PREFIX, memoryAttacks, runMemoryAttack } from "../crash/memory-attacks.ts";

export const TIMEOUT_MS = 1_800_000;
const TXN_BYTES = 1_000_000;
const TXN_PUTS_MAX = 64;
/** Maximum number of nested transactions per request. Nesting lets few requests fill the store with small values. */
const NESTED_MAX = 60;
const WRITERS = 4;
const KEY_DIGITS = 10;
const PREFIX_END = "large0";
/** Share of the quota that stays live during the overwrites. */
const LIVE_SHARE = 0.8;
/** Share of the quota that is overwritten between two compactions, and the number of compactions. */
const ROUND_SHARE = 0.08;
const ROUNDS = 8;
/** Attacks that together use up the memory for connections, requests and responses. */
const ATTACKS = [
  "idle streams with large headers",
  "incomplete gRPC requests",
  "transactions that grow when decoded",
  "unread lists",
  "unread streamed lists",
  "unread watches",
];
const ATTACK_MS = 6_000;
/** More log entries than a leader sends to a member that does not acknowledge them. */
const UNACKNOWLEDGED_ENTRIES = 1_100;

const keyOf = (index: number): string => ATTACKED_PREFIX + String(index).padStart(KEY_DIGITS, "0");

/** A transaction that puts consecutive keys. It is encoded once, and only its keys change. */
class PutBatch {
  readonly keys: number;
  readonly #template: Buffer;
  readonly #keyOffsets: number[] = [];

  constructor(valueBytes: number) {
    const puts = Math.max(1, Math.min(TXN_PUTS_MAX, Math.floor(TXN_BYTES / 4 / valueBytes)));
    const nested = Math.max(1, Math.min(NESTED_MAX, Math.floor(TXN_BYTES / 4 / (puts * (valueBytes + 256)))));
    const put = new Message().nested(2, putMessage(keyOf(0), randomBytes(valueBytes), 0));
    const [inner, outer] = [new Message(), new Message()];
    for (let i = 0; i < puts; i++) inner.nested(2, put);
    for (let i = 0; i < nested; i++) outer.nested(2, new Message().nested(4, inner));
    this.keys = puts * nested;
    this.#template = outer.encode();
    for (let at = -1; this.#keyOffsets.length < this.keys; this.#keyOffsets.push(at))
      at = this.#template.indexOf(keyOf(0), at + 1);
  }

  encode(firstKey: number): Buffer {
    const request = Buffer.from(this.#template);
    for (const [i, at] of this.#keyOffsets.entries()) request.write(keyOf(firstKey + i), at, "latin1");
    return request;
  }
}

export class FullStore {
  /** The number of keys that exist. */
  keys = 0;
  readonly #server: ServerProcess;
  readonly #batch: PutBatch;
  #nextKey = 0;

  constructor(server: ServerProcess, valueBytes: number) {
    this.#server = server;
    this.#batch = new PutBatch(valueBytes);
  }

  /** Writes new keys until every writer gets NOSPACE. */
  async fill(): Promise<void> {
    await this.#withWriters(async (put) => {
      try {
        for (;;) {
          this.#nextKey += this.#batch.keys;
          await put(this.#nextKey - this.#batch.keys);
          this.keys += this.#batch.keys;
        }
      } catch (error) {
        if (!String(error).includes("database space exceeded")) throw error;
      }
    });
  }

  /** Lets clients use all of their memory, and then requests the whole store in one response, several times. */
  async exhaustClientMemory(): Promise<void> {
    const target = { endpoint: this.#server.endpoint, token: undefined };
    const signal = AbortSignal.timeout(ATTACK_MS);
    const attackOf = (name: string) => memoryAttacks.find((each) => each.name === name) ?? assert.fail(name);
    await Promise.all(ATTACKS.map((name) => runMemoryAttack(attackOf(name), target, signal)));
    await this.#untilCounted(this.keys);
    const client = new RawClient(this.#server.endpoint);
    try {
      // The largest list that the member accepts is found by shrinking the range. It may not be smaller than a third.
      for (let [share, lists] = [1, 0]; lists < 2;) {
        const range = new Message()
          .bytes(1, ATTACKED_PREFIX)
          .bytes(2, keyOf(Math.ceil(share * this.#nextKey)));
        const txn = new Message().nested(2, new Message().nested(1, range));
        try {
          await client.call("/etcdserverpb.KV/Range", range, TIMEOUT_MS);
          if (share * this.keys < limits.txnKeysMax)
            await client.call("/etcdserverpb.KV/Txn", txn, TIMEOUT_MS);
          lists++;
        } catch (error) {
          assert.match(String(error), /response is too large/);
          share *= 0.95;
          assert.ok(share > 1 / 3, "a list of a third of the store is rejected");
        }
      }
    } finally {
      client.close();
    }
  }

  /** Waits until another member has all keys. */
  async untilCopiedTo(member: Member): Promise<void> {
    const hasAll = async () => (await countKeys(member.process).catch(assertRetryable)) === this.keys;
    await until(hasAll, "the follower has all keys", TIMEOUT_MS);
  }

  /** Kills the member, and checks that it starts with all keys. */
  async restart(): Promise<void> {
    await this.#server.kill();
    this.#server.spawn();
    await this.#server.ready(TIMEOUT_MS);
    assert.equal(await countKeys(this.#server), this.keys, "keys after the restart");
  }

  async saveBackup(): Promise<void> {
    const path = join(this.#server.folder, "backup.db");
    const args = [
      "snapshot",
      "save",
      path,
      `--endpoints=${this.#server.endpoint}`,
      "--timeout=30m",
      "-o",
      "json",
    ];
    const { stdout } = await promisify(execFile)(process.execPath, [
      join(repositoryRoot, "bin", "run.js"),
      ...args,
    ]);
    rmSync(path);
    assert.equal(JSON.parse(stdout).totalKey, this.keys, "keys in the backup");
  }

  /** Deletes a fifth of the keys, overwrites the others and compacts without getting NOSPACE, and fills the store again. */
  async overwriteNearQuota(): Promise<void> {
    const batchKeys = this.#batch.keys;
    const batchesOf = (share: number) => Math.max(1, Math.floor((share * this.keys) / batchKeys));
    const [liveBatches, roundBatches] = [batchesOf(LIVE_SHARE), batchesOf(ROUND_SHARE)];
    await this.#deleteFrom(liveBatches * batchKeys);
    await this.#freeSpace();
    let written = 0;
    for (let round = 1; round <= ROUNDS; round++) {
      await this.#withWriters(async (put) => {
        while (written < round * roundBatches) await put((written++ % liveBatches) * batchKeys);
      });
      await this.#withClient((client) => compact(client, round === ROUNDS));
    }
    await this.fill();
  }

  /**
   * Makes a member whose store is full install the snapshot of another full store while it serves reads. The member is
   * stopped during `change`. The leader must keep only a few entries in its log.
   */
  async installInto(member: Member, change: () => Promise<void>): Promise<void> {
    const countOrRetry = () => countKeys(member.process).catch(assertRetryable);
    const installs = () =>
      readFileSync(join(member.folder, "server.log"), "utf8").split("applied snapshot").length;
    await this.untilCopiedTo(member);
    const installsBefore = installs();
    const keysMin = Math.floor(LIVE_SHARE * this.keys) - this.#batch.keys;
    member.pause();
    try {
      const client = new RawClient(this.#server.endpoint);
      for (let i = 0; i < UNACKNOWLEDGED_ENTRIES; i++) await client.delete("none");
      client.close();
      await change();
    } finally {
      member.resume();
    }
    const revision = await revisionAt(this.#server);
    while (((await revisionAt(member.process).catch(assertRetryable)) ?? 0) < revision) {
      const count = await countOrRetry();
      assert.ok(
        count === undefined || count >= keysMin,
        `the follower served a partial state of ${count} keys`,
      );
      await sleep(100);
    }
    assert.equal(await countKeys(member.process), this.keys, "keys on the follower");
    await until(
      async () => installs() > installsBefore,
      "the follower logs that it applied a snapshot",
      30_000,
    );
  }

  /** Deletes all keys in one request, restarts with their tombstones, compacts, and writes again. */
  async deleteAll(): Promise<void> {
    await this.#withClient((client) => assert.rejects(client.kv.put("more", "x"), /database space exceeded/));
    await this.#deleteFrom(0);
    await this.restart();
    await this.#freeSpace();
  }

  quotaBytes(): Promise<number> {
    return this.#withClient(async (client) => (await client.maintenance.status()).dbSizeQuota);
  }

  async #deleteFrom(firstKey: number): Promise<void> {
    const client = new RawClient(this.#server.endpoint);
    const request = new Message().bytes(1, keyOf(firstKey)).bytes(2, PREFIX_END);
    // A very large delete can take longer than the server waits for a proposal. It is applied nevertheless.
    await client
      .call("/etcdserverpb.KV/DeleteRange", request, TIMEOUT_MS)
      .catch((error: unknown) => assert.match(String(error), /timed out/))
      .finally(() => client.close());
    [this.keys, this.#nextKey] = [firstKey, firstKey];
    await this.#untilCounted(firstKey);
  }

  async #untilCounted(keys: number): Promise<void> {
    const isCounted = async () => (await this.#withClient(countLinearizably).catch(() => -1)) === keys;
    await until(async () => !this.#server.isRunning || (await isCounted()), `${keys} keys exist`, TIMEOUT_MS);
    assert.ok(this.#server.isRunning, "the member exited");
  }

  #freeSpace(): Promise<void> {
    return this.#withClient(async (client) => {
      const compactAndDisarm = async (): Promise<void> => {
        await compact(client, true);
        for (const { memberId } of await client.maintenance.alarms())
          await client.maintenance.disarm({ memberId, type: "noSpace" });
      };
      await compactAndDisarm();
      // A compaction keeps the tombstones of its own revision, so freeing them takes one more write.
      await client.kv.put("more", "x");
      await client.kv.delete("more");
      await compactAndDisarm();
    });
  }

  async #withWriters(write: (put: (firstKey: number) => Promise<unknown>) => Promise<void>): Promise<void> {
    const clients = Array.from({ length: WRITERS }, () => new RawClient(this.#server.endpoint));
    const putWith = (client: RawClient) => (firstKey: number) =>
      client.call("/etcdserverpb.KV/Txn", this.#batch.encode(firstKey), TIMEOUT_MS);
    try {
      await Promise.all(clients.map((client) => write(putWith(client))));
    } finally {
      for (const client of clients) client.close();
    }
  }

  async #withClient<T>(use: (client: MetaStoreClient) => Promise<T>): Promise<T> {
    const client = connect({ endpoints: this.#server.endpoint, timeoutMs: TIMEOUT_MS });
    try {
      return await Promise.race([
        use(client),
        this.#server.exited.then(() => assert.fail("the member exited")),
      ]);
    } finally {
      client.destroy();
    }
  }
}

async function compact(client: MetaStoreClient, physical: boolean): Promise<void> {
  await client.kv.compact((await client.kv.range("none")).header.revision, { physical });
}

async function countLinearizably(client: MetaStoreClient): Promise<number> {
  return (await client.kv.range(prefix(ATTACKED_PREFIX), { countOnly: true })).count;
}

function assertRetryable(error: unknown): undefined {
  assert.match(String(error), /leader changed/);
}

/** Returns one field of the response to a serializable count of the keys, which a learner serves too. Does not retry. */
async function countField(server: ServerProcess, wanted: number) {
  const client = new RawClient(server.endpoint);
  const request = new Message().bytes(1, ATTACKED_PREFIX).bytes(2, PREFIX_END).integer(7, 1).integer(9, 1);
  const response = await client
    .call("/etcdserverpb.KV/Range", request, TIMEOUT_MS)
    .finally(() => client.close());
  return [...fieldsOf(response)].find(({ field }) => field === wanted);
}

async function countKeys(server: ServerProcess): Promise<number> {
  return (await countField(server, 4))?.integer ?? 0;
}

async function revisionAt(server: ServerProcess): Promise<number> {
  return revisionOf((await countField(server, 1))?.bytes ?? assert.fail("the response has no header"));
}
