// A test against a real cluster, for node:test.
import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";
import { ExistsError } from "metastore-kv";
import { startCluster } from "metastore-kv/testing";

let cluster;
beforeEach(async () => {
  cluster = await startCluster({ members: 3 });
});
afterEach(() => cluster?.close());

test("keeps a job when the leader is killed", async () => {
  const client = cluster.connect();
  await client.create("jobs/7", "queued");

  const leader = await cluster.leader();
  await leader.kill();
  assert.notEqual((await cluster.leader()).name, leader.name);

  assert.equal((await client.get("jobs/7"))?.string(), "queued");
  await assert.rejects(client.create("jobs/7", "queued again"), ExistsError);
});
