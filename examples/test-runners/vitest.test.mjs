// A test against a real cluster, for Vitest.
import { ExistsError } from "metastore-kv";
import { startCluster } from "metastore-kv/testing";
import { afterEach, beforeEach, expect, test, vi } from "vitest";

vi.setConfig({ testTimeout: 30_000, hookTimeout: 30_000 });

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
  expect((await cluster.leader()).name).not.toBe(leader.name);

  expect((await client.get("jobs/7"))?.string()).toBe("queued");
  await expect(client.create("jobs/7", "queued again")).rejects.toThrow(ExistsError);
});
