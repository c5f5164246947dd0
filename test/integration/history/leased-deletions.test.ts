/** Checks which deletions of leased keys a real member lists, from its store and from its change log. */

import assert from "node:assert/strict";
import { connect, prefix } from "../../../src/client/index.ts";
import { cleanUp, metastore, startTestServer } from "../support/cli-process.ts";

describe("The deletions of keys with leases", function () {
  this.timeout(180_000);
  after(cleanUp);

  for (const storage of ["memory", "rocksdb"])
    it(`are listed unless a program has released its own key or a lease has ended (${storage})`, async () => {
      const flags = ["--listen-peer-urls=http://127.0.0.1:0", `--storage=${storage}`];
      const { endpoint, stop } = await startTestServer({ flags });
      const run = async (line: string) => {
        const env = { METASTORE_ENDPOINTS: endpoint, METASTORE_TIMEOUT: "1m" };
        const { exitCode, stdout, stderr } = await metastore(line.split(" "), { env });
        assert.equal(exitCode, 0, stderr);
        return stdout.toString();
      };
      const listed = async () => JSON.parse(await run("log --json")).sets;
      // The CLI has a name of its own, so it is another author than this client.
      const app = connect({ endpoints: endpoint, timeoutMs: 60_000 });
      try {
        const [lease, revoked] = [await app.leases.grant(600), await app.leases.grant(600)];
        // RocksDB stores this many deletions in blocks.
        for (let i = 0; i < 70; i++) await app.put(`range/${i}`, "up", { lease: lease.id });
        for (const key of ["released/a", "cleaned/a"]) await app.put(key, "up", { lease: lease.id });
        await app.put("revoked/a", "up", { lease: revoked.id });
        await app.delete("released/a");
        await app.delete(prefix("range/"));
        await run(`lease revoke ${revoked.id.toString(16)} --yes`);
        await run("del cleaned/a");

        const sets = await listed();
        assert.deepEqual(
          sets.map(({ commonPrefix, counts }) => `${commonPrefix} ${counts.deleted}`),
          ["cleaned/ 1", "range/ 70"],
        );
        await app.put("other", "", { lease: lease.id });
        await run("compact now --yes");
        assert.deepEqual(await listed(), sets);
        await run(`undo ${sets.map(({ id }) => id).join()} --yes`);
        assert.deepEqual(
          [(await app.kv.range(prefix("range/"))).count, (await app.get("cleaned/a"))?.string()],
          [70, "up"],
        );
      } finally {
        app.destroy();
        await stop();
      }
    });
});
