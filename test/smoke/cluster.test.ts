import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect, prefix } from "../../src/client/index.ts";
import { rocksSkipReason } from "../contract/rocks-module.ts";
import { Cluster } from "../e2e/cluster/harness/index.ts";
import { until, untilSucceeds } from "../support/harness/polling.ts";
import { skipIf } from "../support/harness/skip.ts";

const WAIT_LIMIT_MS = 30_000;
const WRITES_PER_PHASE = 50;

describe("A cluster of three processes", function () {
  this.timeout(4 * WAIT_LIMIT_MS);

  for (const storage of ["memory", "rocksdb"] as const) {
    it(`keeps every acknowledged write through a killed leader and a restart of all members, with ${storage}`, async function () {
      skipIf(this, storage === "rocksdb" && rocksSkipReason);
      const folder = mkdtempSync(join(tmpdir(), "metastore-smoke-"));
      // The low snapshot count makes the restart use both a snapshot and the WAL.
      const options = { size: 3, folder, storage, snapshotCount: 40, isProxied: false };
      const cluster = await Cluster.start({ kind: "metastore", ...options });
      const client = connect({ endpoints: cluster.members.map(({ endpoint }) => endpoint) });
      const acknowledged = new Map<string, number>();
      let isWriting = true;
      const writer = (async () => {
        for (let count = 0; isWriting; count++) {
          // A put whose outcome is unknown may or may not exist afterwards.
          const result = await client.kv.put(`key/${count}`, `key/${count}`).catch(() => undefined);
          if (result !== undefined) acknowledged.set(`key/${count}`, result.header.revision);
        }
      })();
      const awaitWrites = (when: string) => {
        const count = acknowledged.size + WRITES_PER_PHASE;
        return until(() => acknowledged.size >= count, `writes succeed ${when}`, WAIT_LIMIT_MS);
      };
      try {
        await awaitWrites("at the start");
        await (await cluster.waitForLeader()).kill();
        await awaitWrites("without the old leader");
        await cluster.heal(WAIT_LIMIT_MS);
        await Promise.all(cluster.members.map((member) => member.kill()));
        await cluster.heal(WAIT_LIMIT_MS);
        await awaitWrites("after the restart");
        isWriting = false;
        await writer;

        for (const { name, admin } of cluster.members) {
          const { kvs } = await untilSucceeds(() => admin.client.kv.range(prefix("key/")), WAIT_LIMIT_MS);
          const stored = new Map(kvs.map((kv) => [kv.string(), kv.revision]));
          const lost = [...acknowledged].filter(([key, revision]) => stored.get(key) !== revision);
          assert.deepEqual(lost, [], `${name} lacks acknowledged writes`);
        }
      } finally {
        isWriting = false;
        client.destroy();
        await cluster.close();
        rmSync(folder, { recursive: true, force: true });
      }
    });
  }
});
