import assert from "node:assert/strict";
import { encodeAuthRecords, permissionType } from "../../../../src/codec/index.ts";
import { type ByteString, EMPTY, fromBytes } from "../../../../src/lib/bytes.ts";
import type { ErrorName } from "../../../../src/lib/errors.ts";
import { limits } from "../../../../src/lib/limits.ts";
import { type AuthChange, AuthStore, authChange } from "../../../../src/server/auth/index.ts";

const tokenKey = "secret" as ByteString;
const permission = (key: string, rangeEnd = "", permType: number = permissionType.readWrite) => ({
  permType,
  key: key as ByteString,
  rangeEnd: rangeEnd as ByteString,
});
const rootUser = [
  authChange("userAdd", { name: "root", passwordHash: "$" }),
  authChange("userGrantRole", { name: "root", role: "root" }),
];
const alice = [
  authChange("roleAdd", { role: "r" }),
  authChange("userAdd", { name: "alice", passwordHash: "$" }),
  authChange("userGrantRole", { name: "alice", role: "r" }),
  authChange("roleGrantPermission", { role: "r", permission: permission("a") }),
];
const enable = authChange("enable", { tokenKey });

function storeAfter(...changes: readonly AuthChange[]): AuthStore {
  const store = new AuthStore();
  for (const change of changes) store.apply(change);
  return store;
}

describe("AuthStore", () => {
  const rejections: readonly [string, readonly AuthChange[], AuthChange, ErrorName][] = [
    ["enabling authentication without a root user", [], enable, "rootUserMissing"],
    [
      "enabling authentication if the root user lacks the root role",
      [rootUser[0] as AuthChange],
      enable,
      "rootRoleMissing",
    ],
    ["adding a user without a name", [], authChange("userAdd"), "userEmpty"],
    ["adding a user that exists", alice, authChange("userAdd", { name: "alice" }), "userExists"],
    ["deleting an unknown user", [], authChange("userDelete", { name: "x" }), "userNotFound"],
    [
      "deleting the root user while authentication is enabled",
      [...rootUser, enable],
      authChange("userDelete", { name: "root" }),
      "authManagementInvalid",
    ],
    [
      "changing the password of an unknown user",
      [],
      authChange("userChangePassword", { name: "x" }),
      "userNotFound",
    ],
    [
      "granting an unknown role",
      alice,
      authChange("userGrantRole", { name: "alice", role: "x" }),
      "roleNotFound",
    ],
    [
      "revoking a role that the user does not have",
      alice,
      authChange("userRevokeRole", { name: "alice", role: "x" }),
      "roleNotGranted",
    ],
    [
      "revoking the root user's root role while authentication is enabled",
      [...rootUser, enable],
      authChange("userRevokeRole", { name: "root", role: "root" }),
      "authManagementInvalid",
    ],
    ["adding a role without a name", [], authChange("roleAdd"), "roleEmpty"],
    ["adding a role that exists", alice, authChange("roleAdd", { role: "r" }), "roleExists"],
    ["deleting an unknown role", [], authChange("roleDelete", { role: "r" }), "roleNotFound"],
    [
      "a grant without a permission",
      alice,
      authChange("roleGrantPermission", { role: "r" }),
      "permissionNotGiven",
    ],
    [
      "a permission without a key",
      alice,
      authChange("roleGrantPermission", { role: "r", permission: permission("", "b") }),
      "authManagementInvalid",
    ],
    [
      "a permission whose range ends before it starts (etcd PR 15619)",
      alice,
      authChange("roleGrantPermission", { role: "r", permission: permission("b", "a") }),
      "authManagementInvalid",
    ],
    [
      "granting a permission to an unknown role",
      alice,
      authChange("roleGrantPermission", { role: "x", permission: permission("a") }),
      "roleNotFound",
    ],
    [
      "revoking a range that was not granted",
      alice,
      authChange("roleRevokePermission", { role: "r", permission: permission("a", "b") }),
      "permissionNotGranted",
    ],
  ];
  for (const [what, before, change, code] of rejections) {
    it(`rejects ${what}, and leaves its users, roles and revision unchanged`, () => {
      const store = storeAfter(...before);
      const { revision } = store;
      const encoded = store.encoded();
      assert.throws(() => store.apply(change), { code });
      assert.deepEqual([store.revision, store.encoded()], [revision, encoded]);
    });
  }

  it("increments the auth revision when users or roles are added or authentication is disabled, but not when it is enabled", () => {
    const store = storeAfter(...rootUser, ...alice);
    assert.equal(store.revision, 7);
    store.apply(enable);
    store.apply(authChange("userGrantRole", { name: "alice", role: "r" }));
    assert.equal(store.revision, 7);
    store.apply(authChange("disable"));
    store.apply(authChange("disable"));
    assert.equal(store.revision, 8);
  });

  it("rejects credentials from before authentication was last disabled", () => {
    const store = storeAfter(...rootUser, ...alice, enable);
    const caller = { user: "alice", checkedAt: store.revision };
    store.assertKnown(caller);
    store.apply(authChange("disable"));
    store.apply(enable);
    assert.throws(() => store.assertKnown(caller), { code: "authRevisionOld" });
    store.assertKnown({ user: "alice", checkedAt: store.revision });
  });

  it("caches one set of writable key ranges for all users that have the same roles", () => {
    const bob = [
      authChange("userAdd", { name: "bob" }),
      authChange("userGrantRole", { name: "bob", role: "r" }),
    ];
    const store = storeAfter(...alice, ...bob);
    const writable = (user: string) => store.writable({ user, checkedAt: store.revision });
    assert.ok(writable("alice")?.covers({ key: "a" as ByteString, rangeEnd: EMPTY }));
    assert.equal(writable("alice"), writable("bob"));
  });

  it("keeps the token signing key if authentication is enabled twice, and drops the key when it is disabled", () => {
    const store = storeAfter(...rootUser, enable, authChange("enable", { tokenKey: "other" as ByteString }));
    assert.equal(store.tokenKey, tokenKey);
    store.apply(authChange("disable"));
    assert.equal(store.tokenKey, EMPTY);
  });

  it("removes a deleted role from its users", () => {
    const store = storeAfter(...rootUser, ...alice, enable, authChange("roleDelete", { role: "r" }));
    assert.deepEqual(store.user("alice")?.roles, []);
    const caller = { user: "alice", checkedAt: store.revision };
    assert.throws(() => store.assertReads(caller, permission("a")), { code: "permissionDenied" });
  });

  it("rejects credentials from before a password change or before the user was recreated", () => {
    const store = storeAfter(...rootUser, ...alice, enable);
    const caller = { user: "alice", checkedAt: store.revision };
    store.assertReads(caller, permission("a"));
    store.apply(authChange("userChangePassword", { name: "alice", passwordHash: "$$" }));
    assert.throws(() => store.assertReads(caller, permission("a")), { code: "authRevisionOld" });
    store.apply(authChange("userDelete", { name: "alice" }));
    assert.throws(() => store.assertReads(caller, permission("a")), { code: "permissionDenied" });
    store.apply(authChange("userAdd", { name: "alice", passwordHash: "$" }));
    assert.throws(() => store.assertKnown(caller), { code: "authRevisionOld" });
  });

  it("has the same users, roles and settings after it is serialized and restored", () => {
    const store = storeAfter(...rootUser, ...alice, enable);
    const copy = new AuthStore();
    copy.restore(store.encoded());
    assert.equal(copy.encoded(), store.encoded());
    assert.deepEqual(copy.user("alice"), store.user("alice"));
    copy.restore(EMPTY);
    assert.deepEqual(
      [copy.isEnabled, copy.revision, copy.userNames(), copy.encoded()],
      [false, 1, [], EMPTY],
    );
  });

  it("rejects a new role once the names have reached their total size (authRecordBytesMax)", () => {
    const store = new AuthStore();
    const add = (at: number) =>
      store.apply(authChange("roleAdd", { role: `${at}`.padEnd(limits.authRecordBytesMax / 16, ".") }));
    for (let at = 0; at < 16; at++) add(at);
    assert.throws(() => add(16), { code: "authRecordsTooMany" });
  });

  it("counts names in UTF-8 towards authRecordBytesMax", () => {
    const role = "\u4e00".repeat(Math.ceil(limits.authRecordBytesMax / 3));
    const store = storeAfter(authChange("roleAdd", { role }));
    assert.throws(() => store.apply(authChange("roleAdd", { role: "more" })), { code: "authRecordsTooMany" });
  });

  it("rejects a longer password hash at authRecordBytesMax, but accepts one of the same length", () => {
    const change = (name: string, passwordHash: string) =>
      authChange("userChangePassword", { name, passwordHash });
    const store = storeAfter(...rootUser, ...alice, change("alice", "x".repeat(limits.authRecordBytesMax)));
    assert.throws(() => store.apply(change("root", "longer")), { code: "authRecordsTooMany" });
    store.apply(change("root", "#"));
    assert.equal(store.user("root")?.passwordHash, "#");
  });

  describe("with revoked tokens", () => {
    const revoke = (id: string, user: string, checkedAt: number) =>
      authChange("tokenRevoke", { revokedToken: { id, caller: { user, checkedAt } } });
    const fillList = (store: AuthStore) => {
      for (let at = 0; at < limits.revokedTokensMax; at++)
        store.apply(revoke(`root ${at}`, "root", store.revision));
    };

    it("keeps them in a snapshot", () => {
      const copy = new AuthStore();
      copy.restore(storeAfter(...rootUser, enable, revoke("a", "root", 3)).encoded());
      assert.deepEqual([copy.isTokenRevoked("a"), copy.isTokenRevoked("b")], [true, false]);
    });

    it("rejects the oldest one by its age once the list is full (revokedTokensMax)", () => {
      const store = storeAfter(...rootUser, ...alice, enable);
      const checkedAt = store.revision;
      store.apply(revoke("oldest", "alice", checkedAt));
      const later = { user: "alice", checkedAt: store.revision };
      store.assertKnown({ user: "alice", checkedAt });
      fillList(store);
      assert.equal(store.records().revoked?.tokens.length, limits.revokedTokensMax);
      assert.throws(() => store.assertKnown({ user: "alice", checkedAt }), { code: "authRevisionOld" });
      store.assertKnown(later);
    });

    it("lets a user sign in after dropping a token that names a future revision", () => {
      const store = storeAfter(...rootUser, ...alice, enable, revoke("foreign", "alice", 2 ** 40));
      fillList(store);
      store.assertKnown({ user: "alice", checkedAt: store.revision });
    });
  });

  it("rejects a new role once the number of users, roles and permissions has reached the limit (authRecordsMax)", () => {
    const grant = (at: number) => permission(at.toString(36).padStart(6, "0"));
    const many = new AuthStore();
    many.restore(
      fromBytes(
        encodeAuthRecords({
          isEnabled: false,
          revision: 2,
          tokenKey: EMPTY,
          users: [],
          roles: [
            {
              name: "r",
              permissions: Array.from({ length: limits.authRecordsMax - 2 }, (_, at) => grant(at)),
              grantRevisions: [],
            },
          ],
        }),
      ),
    );
    many.apply(authChange("roleAdd", { role: "last" }));
    assert.throws(() => many.apply(authChange("roleAdd", { role: "more" })), { code: "authRecordsTooMany" });
    many.apply(authChange("roleDelete", { role: "last" }));
  });
});
