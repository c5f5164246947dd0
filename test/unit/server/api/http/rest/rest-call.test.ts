import assert from "node:assert/strict";
import { fromUtf8 } from "../../../../../../src/lib/bytes.ts";
import { Passwords } from "../../../../../../src/server/api/credentials/passwords.ts";
import { authChange } from "../../../../../../src/server/auth/index.ts";
import { createMemory } from "../../../../../support/client-memory.ts";
import { HttpFixture } from "../http-fixture.ts";

describe("The REST API and its aliases with authentication enabled", () => {
  let fixture: HttpFixture;
  before(async () => {
    fixture = await HttpFixture.start();
    const passwords = new Passwords(4, createMemory());
    const passwordHash = await passwords.hash("hers", { peer: "", isCancelled: false });
    passwords.close();
    const permission = { permType: 2, key: fromUtf8("a"), rangeEnd: fromUtf8("b") };
    for (const change of [
      authChange("userAdd", { name: "root" }),
      authChange("userGrantRole", { name: "root", role: "root" }),
      authChange("userAdd", { name: "alice", passwordHash }),
      authChange("userAdd", { name: "robot", hasNoPassword: true }),
      authChange("roleAdd", { role: "r" }),
      authChange("roleGrantPermission", { role: "r", permission }),
      authChange("userGrantRole", { name: "alice", role: "r" }),
      authChange("enable", { tokenKey: fromUtf8("key") }),
    ])
      await fixture.node.proposer.propose({ kind: "auth", change });
  });
  after(() => fixture.stop());

  const send = (method: string, path: string, authorization?: string, body?: string): Promise<Response> =>
    fetch(`http://127.0.0.1:${fixture.port}${path}`, {
      method,
      headers: authorization === undefined ? {} : { authorization },
      ...(body === undefined ? {} : { body }),
    });
  const basic = (text: string): string => `Basic ${Buffer.from(text).toString("base64")}`;

  it("responds with 401 and a Basic challenge to key and membership requests without credentials", async () => {
    for (const [method, path] of [
      ["GET", "/a"],
      ["GET", "/?prefix"],
      ["PUT", "/a"],
      ["DELETE", "/a"],
      ["DELETE", "/2"],
    ] as const) {
      const response = await send(method, path);
      assert.equal(response.status, 401, `${method} ${path}`);
      assert.equal(response.headers.get("www-authenticate"), 'Basic realm="MetaStore"');
    }
    const added = await send("POST", "/4", undefined, "http://10.0.0.4:2380");
    assert.equal(added.status, 401);
  });

  it("rejects Basic credentials without a colon as malformed, and a user that has no password", async () => {
    const malformed = await send("GET", "/v1/keys/a1", basic("alice"));
    assert.equal(malformed.status, 401);
    assert.match(await malformed.text(), /malformed/);
    assert.equal((await send("GET", "/v1/keys/a1", basic("robot:"))).status, 401);
  });

  it("sends no Basic challenge to a request with a Bearer token or X-Requested-With", async () => {
    for (const [headers, scheme] of [
      [{}, "Basic"],
      [{ authorization: "Bearer x" }, "Bearer"],
      [{ "x-requested-with": "x" }, "Bearer"],
    ] as const) {
      const response = await fixture.call("GET", "/v1/keys/a1", { headers });
      assert.deepEqual(
        [response.status, response.headers["www-authenticate"]],
        [401, `${scheme} realm="MetaStore"`],
      );
    }
  });

  it("accepts Basic credentials and enforces the user's permissions", async () => {
    assert.equal((await send("PUT", "/a1", basic("alice:hers"), "1")).status, 204);
    assert.equal(await (await send("GET", "/a1", basic("alice:hers"))).text(), "1");
    assert.equal((await send("GET", "/b1", basic("alice:hers"))).status, 403);
    assert.equal((await send("GET", "/a1", basic("alice:his"))).status, 401);
    assert.equal((await send("GET", "/a1", "Bearer made-up")).status, 401);
    assert.equal((await send("POST", "/4", basic("alice:hers"), "http://10.0.0.4:2380")).status, 403);
  });
});
