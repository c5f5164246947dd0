import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { limits } from "../../../../../../../src/lib/limits.ts";
import { until } from "../../../../../../support/harness/polling.ts";
import { AuthFixture, spanOf } from "../../../auth-fixture.ts";

describe("The routes under /v1/auth", function () {
  this.timeout(30_000);
  const fixture = new AuthFixture();
  let folder: string;
  before(async () => {
    folder = mkdtempSync(join(tmpdir(), "metastore-auth-routes-"));
    await fixture.start({ "audit-log": join(folder, "audit.log") });
    await fixture.addUser("ann", [
      ["READ", "one"],
      ["WRITE", "app/", "app0"],
      ["READWRITE", "a", "c"],
      ["READ", "x", "\0"],
      ["READ", "\0", "\0"],
    ]);
  });
  after(async () => {
    await fixture.end();
    rmSync(folder, { recursive: true, force: true });
  });

  async function call(path: string, init: RequestInit = {}) {
    const response = await fetch(`http://${fixture.address}/v1/auth/${path}`, init);
    return { status: response.status, json: JSON.parse(await response.text()) };
  }
  const logIn = (name: string, password: string) =>
    call("token", { method: "POST", body: JSON.stringify({ name, password }) });
  const identify = (token: string) => call("me", { headers: { authorization: `Bearer ${token}` } });

  it("issues a token that identifies the user, with the permissions of all roles", async () => {
    const { json } = await identify((await logIn("ann", "ann")).json.token);
    assert.deepEqual(json, {
      authEnabled: true,
      user: "ann",
      isRoot: false,
      roles: ["ann0", "ann1", "ann2", "ann3", "ann4"],
      permissions: [
        { access: "read", match: "key", key: "one" },
        { access: "write", match: "prefix", key: "app/" },
        { access: "readwrite", match: "range", key: "a", end: { key: "c" } },
        { access: "read", match: "range", key: "x" },
        { access: "read", match: "prefix", key: "" },
      ],
    });
  });

  it("describes the root role as a permission for all keys", async () => {
    const { json } = await call("me", { headers: { authorization: `Basic ${btoa("root:root")}` } });
    assert.deepEqual(
      [json.isRoot, json.permissions],
      [true, [{ access: "readwrite", match: "prefix", key: "" }]],
    );
  });

  it("describes a request without credentials, and rejects an invalid token", async () => {
    const anonymous = { authEnabled: true, isRoot: false, roles: [], permissions: [] };
    assert.deepEqual(await call("me"), { status: 200, json: anonymous });
    const { status, json } = await identify("made.up");
    assert.deepEqual([status, json.code], [401, "unauthenticated"]);
  });

  it("revokes the token of a request, and no other token that the user got in the same second", async () => {
    const logins = await Promise.all([logIn("ann", "ann"), logIn("ann", "ann")]);
    const [revoked, other] = logins.map(({ json }) => json.token);
    const revoke = async (authorization: string) =>
      (
        await fetch(`http://${fixture.address}/v1/auth/token`, {
          method: "DELETE",
          headers: { authorization },
        })
      ).status;
    assert.equal(await revoke(`Bearer ${revoked}`), 204);
    assert.deepEqual([(await identify(revoked)).status, (await identify(other)).status], [401, 200]);
    assert.equal(await revoke(`Bearer ${revoked}`), 401);
    await assert.rejects(
      fixture.clients.gRPC.invoke("KV/Range", spanOf("one"), { token: revoked }),
      /invalid auth token/,
    );
    const basic = `Basic ${btoa("ann:ann")}`;
    assert.deepEqual([await revoke(basic), await revoke(basic)], [204, 204]);
  });

  it("gives the same error for a wrong password, an unknown user and a user without a password", async () => {
    await fixture.root("Auth/UserAdd", { name: "probe", options: { no_password: true } });
    const wrong = await logIn("ann", "wrong");
    assert.deepEqual([wrong.status, wrong.json.code], [401, "unauthenticated"]);
    for (const name of ["unknown", "probe"]) assert.deepEqual(await logIn(name, "wrong"), wrong);
  });

  it("rejects a name or password longer than restCredentialLengthMax", async () => {
    const longest = "x".repeat(limits.restCredentialLengthMax);
    assert.equal((await logIn(longest, longest)).status, 401);
    assert.equal((await logIn(`${longest}x`, "")).status, 400);
    assert.equal((await logIn("ann", `${longest}x`)).status, 400);
  });

  it("keeps passwords and tokens out of error texts and the audit log", async () => {
    await fixture.root("Auth/UserAdd", { name: "bob", password: "hunter2" });
    const { token } = (await logIn("bob", "hunter2")).json;
    const bodies = [
      "hunter2",
      '"hunter2"',
      '"hunter2\\€"',
      '{"name":"bob","password":hunter2}',
      '{"name":1,"password":["hunter2"]}',
    ];
    const failures = [
      ...(await Promise.all(bodies.map((body) => call("token", { method: "POST", body })))),
      await logIn("ann", "hunter2"),
      await identify(`${token}x`),
      await call("token?name=bob&password=hunter2", { method: "POST" }),
      await call(`me?access_token=${token}`),
    ];
    assert.ok(failures.every(({ status }) => status === 400 || status === 401));
    const audit = () => readFileSync(join(folder, "audit.log"), "utf8");
    await until(() => audit().includes("me?access_token"));
    assert.match(audit(), /POST \/v1\/auth\/token.*"name":"bob"/);
    for (const secret of ["hunter2", token])
      assert.ok(!`${audit()}${JSON.stringify(failures)}`.includes(secret), secret);
  });

  it("records a name only up to its first colon, unless a user has it", async () => {
    await fixture.addUser("system:api", []);
    const name = "ann:hunter3";
    await logIn(name, "wrong");
    await assert.rejects(fixture.authenticate(name));
    for (const rpc of ["UserGet", "UserDelete", "UserChangePassword", "UserRevokeRole", "UserGrantRole"])
      await assert.rejects(fixture.root(`Auth/${rpc}`, { name, user: name, role: "root", password: "x" }));
    await logIn("system:api", "wrong");
    const audit = () => readFileSync(join(folder, "audit.log"), "utf8");
    await until(() => /POST \/v1\/auth\/token.*"name":"system:api"/.test(audit()));
    assert.equal(audit().match(/"ann:REDACTED"/g)?.length, 7);
    assert.doesNotMatch(audit(), /hunter3/);
  });

  it("reports full access and issues no token while authentication is disabled", async () => {
    await fixture.root("Auth/AuthDisable");
    assert.deepEqual((await identify("stale")).json, {
      authEnabled: false,
      isRoot: true,
      roles: [],
      permissions: [],
    });
    const { status, json } = await logIn("ann", "ann");
    assert.deepEqual([status, json.code], [409, "auth-not-enabled"]);
  });
});
