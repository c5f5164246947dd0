import assert from "node:assert/strict";
import {
  decodeAuthenticateResponse,
  decodeAuthRecords,
  decodeAuthRoleGetResponse,
  decodeAuthStatusResponse,
  decodeAuthUserGetResponse,
  encodeAuthenticateRequest,
  encodeAuthRecords,
  encodeAuthRoleAddRequest,
  encodeAuthRoleGetRequest,
  encodeAuthUserAddRequest,
  encodeAuthUserChangePasswordRequest,
  encodeAuthUserGetRequest,
  encodeAuthUserGrantRoleRequest,
} from "../../../../../src/codec/index.ts";
import { EMPTY, fromBytes, toBytes, toUtf8 } from "../../../../../src/lib/bytes.ts";
import { StatusError } from "../../../../../src/lib/errors.ts";
import { encodeCommand } from "../../../../../src/server/state/index.ts";
import { startTestNode, type TestNode } from "../../../../support/test-node.ts";
import { FakeApi } from "../fake-call.ts";

const NOTHING = Buffer.alloc(0);

describe("Auth service", () => {
  let node: TestNode;
  let api: FakeApi;

  const call = (method: string, request: Buffer, token?: string): Promise<Buffer> =>
    api.call(`/etcdserverpb.Auth/${method}`, request, token === undefined ? {} : { token });
  const add = (name: string, password: string, noPassword = false): Promise<Buffer> =>
    call(
      "UserAdd",
      encodeAuthUserAddRequest({ name, password, options: { noPassword }, hashedPassword: "" }),
    );
  const authenticate = async (name: string, password: string): Promise<string> => {
    const request = encodeAuthenticateRequest({ name, password });
    return decodeAuthenticateResponse(await call("Authenticate", request)).token;
  };

  beforeEach(async () => {
    node = await startTestNode();
    api = new FakeApi(node);
    await add("root", "of all");
    await call("UserGrantRole", encodeAuthUserGrantRoleRequest({ user: "root", role: "root" }));
    await add("alice", "hers");
  });
  afterEach(() => node.watchHub.close());

  it("issues a token only if authentication is enabled and the password is correct", async () => {
    await assert.rejects(authenticate("root", "of all"), { code: "authNotEnabled" });
    await call("AuthEnable", NOTHING);
    const token = await authenticate("alice", "hers");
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
      await assert.rejects(authenticate(name, password), { code: "authFailed" }, `${name}:${password}`);
  });

  it("invalidates a user's tokens when the password changes or the user is deleted", async () => {
    await call("AuthEnable", NOTHING);
    const root = await authenticate("root", "of all");
    const token = await authenticate("alice", "hers");
    const own = encodeAuthUserGetRequest({ name: "alice" });
    const changed = encodeAuthUserChangePasswordRequest({
      name: "alice",
      password: "new",
      hashedPassword: "",
    });
    await call("UserChangePassword", changed, root);
    await assert.rejects(call("UserGet", own, token), { code: "authTokenInvalid" });
    await assert.rejects(authenticate("alice", "hers"), { code: "authFailed" });
    const next = await authenticate("alice", "new");
    await call("UserGet", own, next);
    await call("UserDelete", own, root);
    await assert.rejects(call("UserGet", own, next), { code: "authTokenInvalid" });
  });

  it("writes password hashes to the Raft log, but not the passwords", async () => {
    await call("AuthEnable", NOTHING);
    await authenticate("alice", "hers");
    const id = { proposer: 1n, incarnationId: 1, sequence: 1 };
    const log = Buffer.concat(node.commands.map((command) => encodeCommand(id, command))).toString("latin1");
    assert.match(log, /\$2b\$04\$/);
    assert.doesNotMatch(log, /of all|hers/);
  });

  it("returns etcd's error if a user without a password tries to authenticate with one", async () => {
    await add("server", "", true);
    await call("AuthEnable", NOTHING);
    await assert.rejects(authenticate("server", "x"), (error) => {
      assert.ok(error instanceof StatusError);
      return error.message === "auth: authentication failed, password was given for no password user";
    });
  });

  it("reports the auth status and revision without requiring credentials", async () => {
    const status = async () => decodeAuthStatusResponse(await call("AuthStatus", NOTHING));
    assert.deepEqual([(await status()).enabled, (await status()).authRevision], [false, 4]);
    await call("AuthEnable", NOTHING);
    assert.deepEqual([(await status()).enabled, (await status()).authRevision], [true, 4]);
  });

  it("reports that the root role may read and write all keys", async () => {
    await call("RoleAdd", encodeAuthRoleAddRequest({ name: "root" }));
    const { perm } = decodeAuthRoleGetResponse(
      await call("RoleGet", encodeAuthRoleGetRequest({ role: "root" })),
    );
    assert.deepEqual(
      perm.map(({ permType, key, rangeEnd }) => [permType, key, toUtf8(rangeEnd)]),
      [[2, EMPTY, "\0"]],
    );
  });

  it("creates a new key for signing tokens if the users were restored from a backup that has no such key", async () => {
    await call("AuthEnable", NOTHING);
    const { users } = node.authorizer;
    const token = await authenticate("alice", "hers");
    users.restore(
      fromBytes(encodeAuthRecords({ ...decodeAuthRecords(toBytes(users.encoded())), tokenKey: EMPTY })),
    );
    await assert.rejects(call("UserGet", encodeAuthUserGetRequest({ name: "alice" }), token), {
      code: "authTokenInvalid",
    });
    assert.notEqual(await authenticate("alice", "hers"), token);
    assert.notEqual(users.tokenKey, EMPTY);
  });
});
