// A test against a real cluster, for Mocha.
import assert from "node:assert/strict";
import { ExistsError } from "metastore-kv";
import { startCluster } from "metastore-kv/testing";

describe("the job queue", function () {
  this.timeout(30_000);

  let cluster;
  beforeEach(async () => {
    cluster = await startCluster({ members: 3 });
  });
  afterEach(() => cluster?.close());

  it("keeps a job when the leader is killed", async () => {
    const client = cluster.connect();
    await client.create("jobs/7", "queued");

    const leader = await cluster.leader();
    await leader.kill();
    assert.notEqual((await cluster.leader()).name, leader.name);

    assert.equal((await client.get("jobs/7"))?.string(), "queued");
    await assert.rejects(client.create("jobs/7", "queued again"), ExistsError);
  });
});
