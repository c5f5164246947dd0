import assert from "node:assert/strict";
import { HttpFixture } from "../http-fixture.ts";

for (const path of ["/v1/keys/k", "/k"]) {
  describe(`Requests from web pages to ${path}`, () => {
    let fixture: HttpFixture;
    before(async () => {
      fixture = await HttpFixture.start({ corsOrigins: ["http://app"] });
    });
    after(() => fixture.stop());

    const call = (method: string, headers: Record<string, string> = {}) =>
      fixture.call(method, path, { headers });

    it("cannot write from an origin that --cors does not list", async () => {
      for (const method of ["PUT", "POST", "DELETE"])
        for (const headers of [
          { origin: "http://evil" },
          { origin: "null" },
          { "sec-fetch-site": "same-site" },
        ])
          assert.equal((await call(method, headers)).status, 403);
      assert.equal(fixture.node.commands.length, 0);
      for (const method of ["GET", "OPTIONS"])
        assert.equal(
          (await call(method, { origin: "http://evil" })).headers["access-control-allow-origin"],
          undefined,
        );
    });

    it("can write from a listed origin and from the member's own origin, also through a proxy", async () => {
      for (const headers of [
        { origin: "http://app", "sec-fetch-site": "cross-site" },
        { origin: `http://127.0.0.1:${fixture.port}` },
        { origin: "https://proxy", "sec-fetch-site": "same-origin" },
      ])
        assert.equal((await call("PUT", headers)).status, 204);
    });

    it("cannot submit a form with the password that the browser has stored, even from a listed origin", async () => {
      const headers = { origin: "http://app", authorization: "Basic YTpi" };
      assert.equal((await call("POST", { ...headers, "content-type": "text/plain" })).status, 403);
      assert.equal((await call("POST", { ...headers, "content-type": "application/json" })).status, 405);
    });

    it("can send If-Match and read the ETag from a listed origin", async () => {
      const preflight = await call("OPTIONS", {
        origin: "http://app",
        "access-control-request-method": "PUT",
      });
      assert.equal(preflight.headers["access-control-allow-origin"], "http://app");
      assert.match(preflight.headers["access-control-allow-headers"] ?? "", /Authorization.*If-Match/);
      const { headers } = await call("GET", { origin: "http://app" });
      assert.match(headers["access-control-expose-headers"] ?? "", /ETag.*X-Metastore-Revision/);
    });

    it("get a value with headers that prevent it from being rendered or embedded", async () => {
      await fixture.call("PUT", path, { body: "<script>", headers: { "content-type": "text/html" } });
      const { headers } = await call("GET", { accept: "text/html" });
      assert.equal(headers["content-type"], "application/octet-stream");
      assert.equal(headers["x-content-type-options"], "nosniff");
      assert.equal(headers["content-security-policy"], "default-src 'none'; frame-ancestors 'none'; sandbox");
      assert.equal(headers["cross-origin-resource-policy"], "same-origin");
    });
  });
}
