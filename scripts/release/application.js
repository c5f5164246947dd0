// The application that package-managers.js copies into each project. It uses a server with RocksDB and tracing, the client,
// the testing module and the proto files, and exits with an error if one of them does not work.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http2";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { buffer } from "node:stream/consumers";
import { connect } from "metastore-kv";
import { startCluster } from "metastore-kv/testing";
import { freePort, whileRunning } from "./processes.js";

const { resolve } = createRequire(import.meta.url);

// A collector that emits "put" when it receives the span of a put. An empty gRPC message has five bytes.
const collector = createServer(async (request, response) => {
  const spans = await buffer(request);
  response.writeHead(200, { "content-type": "application/grpc" }).addTrailers({ "grpc-status": "0" });
  response.end(Buffer.alloc(5));
  if (spans.includes("etcdserverpb.KV/Put")) collector.emit("put");
});
await once(collector.listen(0, "127.0.0.1"), "listening");

const url = `http://127.0.0.1:${await freePort()}`;
const args = [
  join(dirname(resolve("metastore-kv/package.json")), "bin", "run.js"),
  "serve",
  "--storage=rocksdb",
  `--listen-client-urls=${url}`,
  `--advertise-client-urls=${url}`,
  "--listen-peer-urls=http://127.0.0.1:0",
  "--enable-distributed-tracing",
  `--distributed-tracing-address=127.0.0.1:${collector.address().port}`,
  "--distributed-tracing-sampling-rate=1000000",
];
await whileRunning({ args, ready: /serving the etcd API on/, signal: "SIGTERM" }, async () => {
  const client = connect({ endpoints: url, timeoutMs: 60_000 });
  const traced = once(collector, "put", { signal: AbortSignal.timeout(120_000) });
  await Promise.all([client.put("greeting", "hello"), traced]);
  await client.close();
});
collector.close();

const cluster = await startCluster();
const client = cluster.connect();
await client.put("greeting", "hello");
assert.equal((await client.get("greeting")).string(), "hello");
await cluster.close();

assert.match(readFileSync(resolve("metastore-kv/proto/rpc.proto"), "utf8"), /service KV/);
