/**
 * Runs the same random operations on one store over REST and on another over gRPC. METASTORE_SEED selects the seed,
 * and METASTORE_FULL=1 runs twenty times as many operations, on a follower too.
 */

import assert from "node:assert/strict";
import type { MetaStoreClient } from "../../../src/client/index.ts";
import { createPrng } from "../../../src/lib/prng.ts";
import type { TestCluster } from "../../../src/testing/index.ts";
import type { Json } from "../../unit/server/api/api-clients.ts";
import { keys, RandomOperations } from "./random-operations.ts";
import { field, percentEncode, prefixRange, StorePair } from "./store-pair.ts";

const seed = Number(process.env["METASTORE_SEED"] ?? 1);
const isFull = process.env["METASTORE_FULL"] === "1";
const [roundCount, operationsPerRound] = [isFull ? 40 : 2, 200];

/** Returns all keys with their metadata, the store's revision, and a hash of its history. */
async function stateOf(client: StorePair["grpc"]) {
  const { header, kvs } = await client.invoke("KV/Range", prefixRange(""));
  const { hash } = await client.invoke("Maintenance/HashKV", {});
  return { revision: header.revision, kvs, hash };
}

/** Reads all pages of a key's history over REST. */
async function restHistory(pair: StorePair, key: string) {
  const changes: Json[] = [];
  for (let before = ""; ;) {
    const { json } = await pair.rest("GET", `history/?key=${percentEncode(key)}&limit=3${before}`);
    changes.push(...json["changes"]);
    if (json["next"] === undefined) return { changes, compactRevision: json["compactRevision"] };
    before = `&before=${json["next"]}`;
  }
}

/** Reads a key's history with the method that `metastore history` uses, and converts it to the REST form. */
async function clientHistory(client: MetaStoreClient, key: string) {
  const changes: Json[] = [];
  for await (const change of client.history(Buffer.from(key, "latin1"))) {
    if (change.type === "compacted") return { changes, compactRevision: change.revision };
    assert.ok("kv" in change);
    const { type, revision, time, stamp, kv } = change;
    changes.push({
      type,
      revision,
      ...(time && { time: time.toISOString() }),
      ...(stamp && { author: stamp.author, authorKind: stamp.authorKind }),
      ...(type === "put" && { ...field("value", kv.value.toString("latin1")), version: kv.version }),
      ...(kv.lease !== 0n && { lease: BigInt.asUintN(64, kv.lease).toString(16) }),
    });
  }
  return { changes, compactRevision: undefined };
}

const setups = [
  ["a single member with RocksDB", 1, "rocksdb"],
  ["a follower with the memory engine", 2, "memory"],
] as const;

for (const [subject, members, storage] of isFull ? setups : setups.slice(0, 1)) {
  describe(`The REST API on ${subject}`, function () {
    this.timeout(isFull ? 600_000 : 120_000);
    let clusters: TestCluster[] = [];
    let pair: StorePair | undefined;

    after(async () => {
      pair?.close();
      for (const cluster of clusters) await cluster.close();
    });

    it(`gives the same results, state and key histories as gRPC for random operations (seed ${seed})`, async () => {
      // The server loads its REST code with `import`. A static import would load the error classes a second time.
      const { startCluster } = await import("../../../src/testing/index.ts");
      // With a change log, REST can read a compacted revision, which gRPC's Range rejects.
      const flags = { storage, "change-log-retention": 0 };
      clusters = await Promise.all([startCluster({ members, flags }), startCluster()]);
      const [restCluster, grpcCluster] = clusters as [TestCluster, TestCluster];
      const leader = await restCluster.leader();
      const { endpoint } = restCluster.members.find((member) => member !== leader) ?? leader;
      pair = new StorePair(endpoint, grpcCluster.endpoints[0]!);
      const client = restCluster.connect();
      const operations = new RandomOperations(pair, createPrng(seed + members));
      for (let round = 0; round < roundCount; round++) {
        if (round > 0) await operations.compact();
        for (let i = 0; i < operationsPerRound; i++) await operations.runOne();
        assert.deepEqual(await stateOf(pair.restStore), await stateOf(pair.grpc));
        for (const key of keys)
          assert.deepEqual(await restHistory(pair, key), await clientHistory(client, key));
      }
      const outcomes = [
        "put 204",
        "delete 204",
        "deletePrefix 200",
        "txn 200",
        "get 200",
        "list 200",
        "revoke 204",
      ];
      for (const outcome of [...outcomes, "put 412 precondition-failed", "txn 412 precondition-failed"])
        assert.ok(operations.seen.has(outcome), `no operation had the outcome "${outcome}"`);
    });
  });
}
