/**
 * Compares `history`, `diff` and `rollback` with a model, on random histories with transactions, range deletions,
 * leases and compactions. METASTORE_FULL=1 runs 200 histories, and METASTORE_SEED selects the first seed.
 */

import assert from "node:assert/strict";
import { PastStore } from "../../../src/cli/past/past-store.ts";
import { SpillFile } from "../../../src/cli/plans/index.ts";
import { planRollback } from "../../../src/cli/undo/index.ts";
import { between, type KeyValue, type MetaStoreClient, op, prefix } from "../../../src/client/index.ts";
import { createPrng, type Prng } from "../../../src/lib/prng.ts";
import { forEachServer } from "../../contract/client/servers.ts";
import { write } from "../undo/fixture.ts";

const firstSeed = Number(process.env["METASTORE_SEED"] ?? 1);
const historyCount = process.env["METASTORE_FULL"] === "1" ? 200 : 4;

/** Keys and values are Latin-1 strings in the model, so that they can hold any bytes. The keys are sorted. */
const keys = ["a", "p/", "p/\0", "p/a", "p/a/b", "p/b", "p/\xff", "p0"];
const values = ["", "1", "2", "two\nlines", "\0\xff"];
const bytes = (text: string): Buffer => Buffer.from(text, "latin1");

interface Value {
  readonly value: string;
  readonly lease: bigint;
}
type Writes = Map<string, Value | undefined>;

const toValue = (kv: KeyValue | undefined): Value | undefined =>
  kv && { value: kv.value.toString("latin1"), lease: kv.lease };

/** Makes random changes to a store, and remembers the writes of each revision. */
class Model {
  readonly log: { readonly revision: number; readonly writes: Writes }[] = [];
  readonly liveLeases: bigint[] = [];
  readonly #client: MetaStoreClient;
  readonly #prng: Prng;

  constructor(client: MetaStoreClient, prng: Prng) {
    this.#client = client;
    this.#prng = prng;
  }

  pick<T>(items: readonly T[]): T {
    return items[this.#prng.below(items.length)]!;
  }

  valueAt(key: string, revision = Number.POSITIVE_INFINITY): Value | undefined {
    return this.log.findLast((entry) => entry.revision <= revision && entry.writes.has(key))?.writes.get(key);
  }

  differences(from: number, to: number) {
    return keys
      .filter((key) => key.startsWith("p/"))
      .map((key) => ({ key, before: this.valueAt(key, from), after: this.valueAt(key, to) }))
      .filter(({ before, after }) => before?.value !== after?.value || before?.lease !== after?.lease);
  }

  async change(): Promise<void> {
    const choice = this.#prng.below(12);
    if (choice === 0) this.liveLeases.push((await this.#client.leases.grant(3_600)).id);
    else if (choice === 1 && this.liveLeases.length > 0) {
      const lease = this.liveLeases.shift()!;
      const { revision } = await this.#client.leases.revoke(lease);
      this.#recordDeletions(revision, (key) => this.valueAt(key)?.lease === lease);
    } else if (choice === 2) {
      const [start, end] = [this.pick(keys), this.pick(keys)];
      const { header } = await this.#client.kv.delete(between(bytes(start), bytes(end)));
      this.#recordDeletions(header.revision, (key) => key >= start && key < end);
    } else await this.write();
  }

  /** Puts or deletes up to four keys in one transaction. */
  async write(): Promise<void> {
    const writes: Writes = new Map();
    for (let count = this.#prng.below(4); count >= 0; count--) {
      const key = this.pick(keys);
      const isDeleted = this.valueAt(key) !== undefined && this.#prng.below(3) === 0;
      const lease = this.pick([0n, ...this.liveLeases]);
      writes.set(key, isDeleted ? undefined : { value: this.pick(values), lease });
    }
    const operations = [...writes].map(([key, put]) =>
      put ? op.put(bytes(key), bytes(put.value), { lease: put.lease }) : op.delete(bytes(key)),
    );
    const { header } = await this.#client.txn({ then: operations });
    this.log.push({ revision: header.revision, writes });
  }

  #recordDeletions(revision: number, isDeleted: (key: string) => boolean): void {
    const deleted = keys.filter((key) => this.valueAt(key) !== undefined && isDeleted(key));
    if (deleted.length > 0)
      this.log.push({ revision, writes: new Map(deleted.map((key) => [key, undefined])) });
  }
}

async function checkHistory(
  client: MetaStoreClient,
  model: Model,
  key: string,
  oldest: number,
  hasTimes: boolean,
) {
  const changes = model.log
    .filter(({ writes }) => writes.has(key))
    .map(({ revision, writes }) => ({ revision, value: writes.get(key) }));
  // A compaction keeps the value that the key had at the compacted revision.
  const kept = changes.filter(
    ({ revision, value }, index) =>
      revision >= oldest || (value && (changes[index + 1]?.revision ?? Number.POSITIVE_INFINITY) > oldest),
  );
  const actual: unknown[] = [];
  for await (const item of client.history(bytes(key))) {
    if (item.type === "compacted" || item.type === "gap") actual.push(item);
    else {
      actual.push({ revision: item.revision, value: item.type === "put" ? toValue(item.kv) : undefined });
      if (item.revision >= oldest) assert.equal(item.time instanceof Date, hasTimes);
    }
  }
  const end = oldest > 1 ? [{ type: "compacted", revision: oldest }] : [];
  assert.deepEqual(actual, [...kept.reverse(), ...end]);
}

async function checkDiff(client: MetaStoreClient, model: Model, from: number, to: number): Promise<void> {
  const actual = [];
  for await (const { type, before, after } of client.diff(prefix("p/"), { from, to })) {
    assert.equal(type, before && after ? "changed" : before ? "removed" : "added");
    actual.push({
      key: (before ?? after)!.message.key as string,
      before: toValue(before),
      after: toValue(after),
    });
  }
  assert.deepEqual(actual, model.differences(from, to));
}

async function checkRollback(client: MetaStoreClient, model: Model, to: number): Promise<void> {
  const base = model.log.at(-1)!.revision;
  const differences = model.differences(base, to);
  const creationOf = (key: string, revision: number) =>
    model.log.findLast(
      (entry) =>
        entry.revision <= revision && entry.writes.get(key) && !model.valueAt(key, entry.revision - 1),
    )?.revision;
  const writes: typeof differences = [];
  for (const difference of differences) {
    const { key, before, after } = difference;
    const isAlive = !after?.lease || model.liveLeases.includes(after.lease);
    const hasNewOwner =
      before?.lease &&
      after?.lease &&
      before.lease !== after.lease &&
      creationOf(key, base) !== creationOf(key, to);
    if (after ? isAlive && !hasNewOwner : !before?.lease) writes.push(difference);
  }
  const spillFile = new SpillFile();
  const { plan } = await planRollback(await PastStore.open({ client }), prefix("p/"), { rev: to }, spillFile);
  const outcomes = await write(client, plan);
  spillFile.close();
  assert.equal(outcomes.filter((outcome) => !outcome.startsWith("leased")).length, writes.length);
  model.log.push({ revision: base + 1, writes: new Map(writes.map(({ key, after }) => [key, after])) });
  for (const key of keys) assert.deepEqual(toValue(await client.get(bytes(key))), model.valueAt(key), key);
  assert.equal((await client.kv.range("a")).header.revision, base + Math.min(writes.length, 1));
}

forEachServer("Random histories", (server) => {
  let oldest = 1;
  for (let seed = firstSeed; seed < firstSeed + historyCount; seed++) {
    it(`key histories, diffs and rollbacks match an in-memory reference model after random writes (seed ${seed})`, async () => {
      const client = server.connect();
      const prng = createPrng(seed);
      const model = new Model(client, prng);
      await model.write();
      for (let count = 5 + prng.below(40); count > 0; count--) await model.change();
      if (seed % 2 === 0) {
        const { revision } = model.pick(model.log);
        await server.connectAsRoot().kv.compact(revision, { physical: true });
        // MetaStore's change log keeps everything.
        if (server.kind === "etcd") oldest = revision;
      }
      const revisions = model.log.map(({ revision }) => revision).filter((revision) => revision >= oldest);
      await Promise.all(
        keys.map((key) => checkHistory(client, model, key, oldest, server.kind === "metastore")),
      );
      for (let count = 0; count < 5; count++)
        await checkDiff(client, model, model.pick(revisions), model.pick(revisions));
      await checkRollback(client, model, model.pick(revisions));
    });
  }
});
