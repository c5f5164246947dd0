import assert from "node:assert/strict";
import { connect, type MetaStoreClient } from "../../../src/client/index.ts";
import {
  cleanUp,
  type Finished,
  metastore,
  startTestServer,
  type TestServer,
} from "../support/cli-process.ts";

describe("server with a full storage quota", function () {
  this.timeout(120_000);
  let server: TestServer;
  let client: MetaStoreClient;
  const run = (...args: string[]): Promise<Finished> =>
    metastore(args, { env: { METASTORE_ENDPOINTS: server.endpoint } });
  const out = async (...args: string[]): Promise<string> => (await run(...args)).stdout.toString("utf8");

  before(async () => {
    const peers = "--listen-peer-urls=http://127.0.0.1:0";
    const flags = [
      peers,
      "--quota-backend-bytes=300000",
      "--quota-auto-clear=false",
      "--auto-compaction-retention=0",
    ];
    server = await startTestServer({ flags });
    client = connect({ endpoints: server.endpoint });
  });
  after(() => {
    client.destroy();
    cleanUp();
  });

  it("accepts writes again after the user frees space and disarms the NOSPACE alarm, as the error message advises", async () => {
    for (const key of ["a", "b"]) await client.kv.put(key, Buffer.alloc(100_000));
    const rejected = await run("put", "c", "x".repeat(110_000));
    assert.equal(rejected.exitCode, 7);
    assert.match(
      rejected.stderr,
      /^Error: the storage quota is exceeded: writes that add data are rejected while the NOSPACE alarm is active\n/,
    );
    // The write was definitely rejected, so the error must not call its outcome unknown.
    assert.doesNotMatch(rejected.stderr, /may have been applied|etcdserver/);
    const put = client.kv.put("c", Buffer.alloc(110_000));
    await assert.rejects(put, { etcdCode: "noSpace", outcome: "not-applied", retryable: false });
    for (const advice of [
      /metastore compact now/,
      /metastore alarm disarm/,
      /--quota-backend-bytes/,
      /ends undo/,
    ]) {
      assert.match(rejected.stderr, advice);
    }
    assert.match(await out("alarm", "list"), /^NOSPACE\t[0-9a-f]+\n$/);
    assert.equal((await run("put", "small", "x")).exitCode, 7);

    assert.equal(await out("del", "a"), "1\n");
    assert.match(await out("compact", "now", "--physical"), /^compacted/);
    assert.match(await out("defrag"), /^defragmented /);
    const { alarms } = JSON.parse(await out("alarm", "disarm", "-o", "json"));
    assert.deepEqual(
      alarms.map(({ type }: { type: string }) => type),
      ["NOSPACE"],
    );
    assert.equal(await out("alarm", "list"), "");
    assert.equal((await run("put", "c", "x".repeat(110_000))).exitCode, 0);
  });
});
