import assert from "node:assert/strict";
import {
  decodeAuthenticateResponse,
  decodeAuthRoleGetResponse,
  decodeAuthStatusResponse,
  decodeAuthUserGetResponse,
  encodeAuthenticateRequest,
  encodeAuthRoleAddRequest,
  encodeAuthRoleGetRequest,
  encodeAuthUserAddRequest,
  encodeAuthUserChangePasswordRequest,
  encodeAuthUserGetRequest,
  encodeAuthUserGrantRoleRequest,
} from "../../../../../src/codec/index.ts";
import { EMPTY, toUtf8 } from "../../../../../src/lib/bytes.ts";
import { StatusError } from "../../../../../src/lib/errors.ts";
import { decodeAuthRecords, encodeAuthRecords } from "../../../../../src/server/auth/index.ts";
import { encodeCommand } from "../../../../../src/server/state/index.ts";
import { FakeApi } from "../fake-call.ts";
import { FakeNode } from "../fake-node.ts";

const NOTHING = Buffer.alloc(0);

describe("Auth service", () => {
  let node: FakeNode;
  let api: FakeApi;

  const call = (method: string, request: Buffer, token?: string): Promise<Buffer> =>
    api.call(`/etcdserverpb.Auth/${method}`, request, token === undefined ? {} : { token });
  const add = (name: string, password: string, noPassword = false): Promise<Buffer> =>
    call(
      "UserAdd",
      encodeAuthUserAddRequest({ name, password, options: { noPassword }, hashedPassword: "" }),
    );
  const signIn = async (name: string, password: string): Promise<string> => {
    const request = encodeAuthenticateRequest({ name, password });
    return decodeAuthenticateResponse(await call("Authenticate", request)).token;
  };

  beforeEach(async () => {
    node = new FakeNode();
    api = new FakeApi(node);
    await add("root", "of all");
    await call("UserGrantRole", encodeAuthUserGrantRoleRequest({ user: "root", role: "root" }));
    await add("alice", "hers");
  });
  afterEach(() => node.watchHub.close());

  it("gives a token for the right password alone, once it is on", async () => {
    await assert.rejects(signIn("root", "of all"), { code: "authNotEnabled" });
    await call("AuthEnable", NOTHING);
    const token = await signIn("alice", "hers");
    assert.deepEqual(
      decodeAuthUserGetResponse(await call("UserGet", encodeAuthUserGetRequest({ name: "alice" }), token))
        .roles,
      [],
    );
    for (const [name, password] of [
      ["alice", "his"],
      ["alice", ""],
      ["bob", "hers"],
      ["", ""],
    ] as const)
      await assert.rejects(signIn(name, password), { code: "authFailed" }, `${name}:${password}`);
  });

  it("ends the tokens of who gets another password, or is removed", async () => {
    await call("AuthEnable", NOTHING);
    const root = await signIn("root", "of all");
    const token = await signIn("alice", "hers");
    const own = encodeAuthUserGetRequest({ name: "alice" });
    const changed = encodeAuthUserChangePasswordRequest({
      name: "alice",
      password: "new",
      hashedPassword: "",
    });
    await call("UserChangePassword", changed, root);
    await assert.rejects(call("UserGet", own, token), { code: "authTokenInvalid" });
    await assert.rejects(signIn("alice", "hers"), { code: "authFailed" });
    const next = await signIn("alice", "new");
    await call("UserGet", own, next);
    await call("UserDelete", own, root);
    await assert.rejects(call("UserGet", own, next), { code: "authTokenInvalid" });
  });

  it("lets no password into the log", async () => {
    await call("AuthEnable", NOTHING);
    await signIn("alice", "hers");
    const id = { proposer: 1n, incarnationId: 1, sequence: 1 };
    const log = Buffer.concat(node.commands.map((command) => encodeCommand(id, command))).toString("latin1");
    assert.match(log, /\$2b\$04\$/);
    assert.doesNotMatch(log, /of all|hers/);
  });

  it("says by etcd's words that a user has no password", async () => {
    await add("server", "", true);
    await call("AuthEnable", NOTHING);
    await assert.rejects(signIn("server", "x"), (error) => {
      assert.ok(error instanceof StatusError);
      return error.message === "auth: authentication failed, password was given for no password user";
    });
  });

  it("tells everybody whether it is on, and how often it was changed", async () => {
    const ask = async () => decodeAuthStatusResponse(await call("AuthStatus", NOTHING));
    assert.deepEqual([(await ask()).enabled, (await ask()).authRevision], [false, 4]);
    await call("AuthEnable", NOTHING);
    assert.deepEqual([(await ask()).enabled, (await ask()).authRevision], [true, 4]);
  });

  it("shows the role root as one that may do everything", async () => {
    await call("RoleAdd", encodeAuthRoleAddRequest({ name: "root" }));
    const { perm } = decodeAuthRoleGetResponse(
      await call("RoleGet", encodeAuthRoleGetRequest({ role: "root" })),
    );
    assert.deepEqual(
      perm.map(({ permType, key, rangeEnd }) => [permType, key, toUtf8(rangeEnd)]),
      [[2, EMPTY, "\0"]],
    );
  });

  it("makes a key for tokens where users came with a backup that has none", async () => {
    await call("AuthEnable", NOTHING);
    const { users } = node.authorizer;
    const token = await signIn("alice", "hers");
    users.restore(encodeAuthRecords({ ...decodeAuthRecords(users.encoded()), tokenKey: EMPTY }));
    await assert.rejects(call("UserGet", encodeAuthUserGetRequest({ name: "alice" }), token), {
      code: "authTokenInvalid",
    });
    assert.notEqual(await signIn("alice", "hers"), token);
    assert.notEqual(users.tokenKey, EMPTY);
  });
});
