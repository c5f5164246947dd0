import assert from "node:assert/strict";
import { HttpWorld } from "./http-fixture.ts";

describe("GET /debug/vars", () => {
  it("tells of memory and of raft in the names of Go's expvar, on the client port alone", async () => {
    const worlds = await Promise.all([
      HttpWorld.start({ surface: "client" }),
      HttpWorld.start({ surface: "metrics" }),
    ]);
    try {
      const [client, metrics] = await Promise.all(worlds.map((world) => world.call("GET", "/debug/vars")));
      const vars = JSON.parse(client?.text ?? "") as Record<string, Record<string, unknown>>;
      assert.ok(Number(vars["memstats"]?.["HeapAlloc"]) > 0);
      assert.match(String(vars["raft.status"]?.["id"]), /^[0-9a-f]+$/);
      assert.equal(metrics?.status, 404);
    } finally {
      await Promise.all(worlds.map((world) => world.stop()));
    }
  });
});
