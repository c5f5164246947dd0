import assert from "node:assert/strict";
import { HttpFixture } from "../http-fixture.ts";

for (const surface of ["client", "keys"] as const) {
  describe(`Routing of the REST API on the ${surface} port`, () => {
    let fixture: HttpFixture;
    before(async () => {
      fixture = await HttpFixture.start({ surface, hostWhitelist: ["member"] });
    });
    after(() => fixture.stop());

    it("responds with 404 to an unknown path, and with 405 and Allow to an unknown method", async () => {
      for (const path of ["/v1", "/v1/", "/v1/keysx", "/v1/Keys/a", "/v1/openapixjson"])
        assert.equal(JSON.parse((await fixture.call("GET", path)).text).code, "route-not-found", path);
      const { status, headers } = await fixture.call("POST", "/v1/keys/k");
      assert.deepEqual([status, headers.allow], [405, "GET, HEAD, PUT, DELETE"]);
    });

    it("accepts IP addresses and listed names in the Host header, and rejects other names", async () => {
      const codeFor = async (host: string) =>
        JSON.parse((await fixture.call("GET", "/v1/keys/k", { headers: { host } })).text).code;
      for (const host of ["10.0.0.1:2379", "[::1]", "member:2379"])
        assert.equal(await codeFor(host), "key-not-found");
      assert.equal(await codeFor("rebound.example"), "host-not-allowed");
    });

    it("counts requests in the gRPC metrics", async () => {
      fixture.observed.length = 0;
      await fixture.call("PUT", "/v1/keys/counted");
      await fixture.call("GET", "/v1/keys/counted?revision=99");
      assert.deepEqual(fixture.observed, [
        "started Put",
        "handled Put 0",
        "started Range",
        "handled Range 11",
      ]);
    });
  });
}
