import assert from "node:assert/strict";
import { HttpFixture } from "./http-fixture.ts";

describe("GET /debug/vars", () => {
  it("reports memory and Raft status under etcd's expvar names on the client port, but not on a metrics listener", async () => {
    const fixtures = await Promise.all([
      HttpFixture.start({ surface: "client" }),
      HttpFixture.start({ surface: "metrics" }),
    ]);
    try {
      const [client, metrics] = await Promise.all(
        fixtures.map((fixture) => fixture.call("GET", "/debug/vars")),
      );
      const vars = JSON.parse(client?.text ?? "") as Record<string, Record<string, unknown>>;
      assert.ok(Number(vars["memstats"]?.["HeapAlloc"]) > 0);
      assert.match(String(vars["raft.status"]?.["id"]), /^[0-9a-f]+$/);
      assert.equal(metrics?.status, 404);
    } finally {
      await Promise.all(fixtures.map((fixture) => fixture.stop()));
    }
  });
});
