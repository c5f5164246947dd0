import assert from "node:assert/strict";
import { HttpWorld } from "./http-fixture.ts";

/** What browsers send. */
const browser = { accept: "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8" };

describe("The start page", () => {
  let world: HttpWorld;
  afterEach(() => world.stop());

  it("tells a person with a browser what the port is for, with links that lead somewhere", async () => {
    for (const [surface, purpose] of [
      ["client", /speaks the etcd API/],
      ["keys", /serves keys over plain HTTP/],
    ] as const) {
      world = await HttpWorld.start({ surface });
      const page = await world.call("GET", "/", { headers: browser });
      assert.deepEqual([page.status, page.headers["content-type"]], [200, "text/html; charset=utf-8"]);
      assert.match(page.text, purpose);
      for (const [, path] of page.text.matchAll(/href="([^"]+)"/g)) {
        const linked = await world.call("GET", path!.replace("&amp;", "&"), { headers: browser });
        assert.equal(linked.status, 200, path);
      }
      if (surface === "client") await world.stop();
    }
  });

  it("is for nobody else, and takes no key's place", async () => {
    world = await HttpWorld.start({ surface: "keys" });
    assert.equal((await world.call("GET", "/")).status, 400);
    assert.equal((await world.call("PUT", "/", { headers: browser, body: "v" })).status, 400);
    assert.equal((await world.call("GET", "/none", { headers: browser })).status, 404);
  });
});
