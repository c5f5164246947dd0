import assert from "node:assert/strict";
import { HttpFixture } from "./http-fixture.ts";

/** The Accept header that browsers send. */
const browser = { accept: "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8" };

describe("The HTML page at /", () => {
  let fixture: HttpFixture;
  afterEach(() => fixture.stop());

  it("explains the purpose of the port to a browser and has working links", async () => {
    for (const [surface, purpose] of [
      ["client", /serves the etcd v3 API/],
      ["keys", /serves the REST API/],
    ] as const) {
      fixture = await HttpFixture.start({ surface });
      const page = await fixture.call("GET", "/", { headers: browser });
      assert.deepEqual([page.status, page.headers["content-type"]], [200, "text/html; charset=utf-8"]);
      assert.match(page.text, purpose);
      for (const [, path] of page.text.matchAll(/href="([^"]+)"/g)) {
        const linked = await fixture.call("GET", path!.replace("&amp;", "&"), { headers: browser });
        assert.equal(linked.status, 200, path);
      }
      if (surface === "client") await fixture.stop();
    }
  });

  it("is served only for GET / from a browser, and not for other methods or paths", async () => {
    fixture = await HttpFixture.start({ surface: "keys" });
    assert.equal((await fixture.call("GET", "/")).status, 400);
    assert.equal((await fixture.call("PUT", "/", { headers: browser, body: "v" })).status, 400);
    assert.equal((await fixture.call("GET", "/none", { headers: browser })).status, 404);
  });
});
