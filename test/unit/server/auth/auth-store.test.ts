import assert from "node:assert/strict";
import { permissionType } from "../../../../src/codec/index.ts";
import { type ByteString, EMPTY } from "../../../../src/lib/bytes.ts";
import type { ErrorName } from "../../../../src/lib/errors.ts";
import { limits } from "../../../../src/lib/limits.ts";
import {
  type AuthChange,
  AuthStore,
  authChange,
  encodeAuthRecords,
} from "../../../../src/server/auth/index.ts";

const tokenKey = "secret" as ByteString;
const permission = (key: string, rangeEnd = "", permType: number = permissionType.readWrite) => ({
  ...{ permType, key: key as ByteString, rangeEnd: rangeEnd as ByteString },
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

describe("Users and roles", () => {
  const refusals: readonly [string, readonly AuthChange[], AuthChange, ErrorName][] = [
    ["to be switched on without a user root", [], enable, "rootUserMissing"],
    ["to be switched on when root has not the role", [rootUser[0] as AuthChange], enable, "rootRoleMissing"],
    ["a user without a name", [], authChange("userAdd"), "userEmpty"],
    ["a user twice", alice, authChange("userAdd", { name: "alice" }), "userExists"],
    ["to remove a user who is not there", [], authChange("userDelete", { name: "x" }), "userNotFound"],
    [
      "to remove root while it is on",
      [...rootUser, enable],
      authChange("userDelete", { name: "root" }),
      "authManagementInvalid",
    ],
    ["a password for nobody", [], authChange("userChangePassword", { name: "x" }), "userNotFound"],
    [
      "a role that is not there",
      alice,
      authChange("userGrantRole", { name: "alice", role: "x" }),
      "roleNotFound",
    ],
    [
      "to take a role that a user has not",
      alice,
      authChange("userRevokeRole", { name: "alice", role: "x" }),
      "roleNotGranted",
    ],
    [
      "to take root's role while it is on",
      [...rootUser, enable],
      authChange("userRevokeRole", { name: "root", role: "root" }),
      "authManagementInvalid",
    ],
    ["a role without a name", [], authChange("roleAdd"), "roleEmpty"],
    ["a role twice", alice, authChange("roleAdd", { role: "r" }), "roleExists"],
    ["to remove a role that is not there", [], authChange("roleDelete", { role: "r" }), "roleNotFound"],
    ["no permission at all", alice, authChange("roleGrantPermission", { role: "r" }), "permissionNotGiven"],
    [
      "a permission without a key",
      alice,
      authChange("roleGrantPermission", { role: "r", permission: permission("", "b") }),
      "authManagementInvalid",
    ],
    [
      "a permission that ends before it begins (etcd PR 15619)",
      alice,
      authChange("roleGrantPermission", { role: "r", permission: permission("b", "a") }),
      "authManagementInvalid",
    ],
    [
      "a permission for no role",
      alice,
      authChange("roleGrantPermission", { role: "x", permission: permission("a") }),
      "roleNotFound",
    ],
    [
      "to take another range than was granted",
      alice,
      authChange("roleRevokePermission", { role: "r", permission: permission("a", "b") }),
      "permissionNotGranted",
    ],
  ];
  for (const [what, before, change, code] of refusals) {
    it(`refuse ${what}, and change nothing`, () => {
      const store = storeAfter(...before);
      const { revision } = store;
      const encoded = store.encoded();
      assert.throws(() => store.apply(change), { code });
      assert.deepEqual([store.revision, store.encoded()], [revision, encoded]);
    });
  }

  it("count each change but that which switches them on, and none that changes nothing", () => {
    const store = storeAfter(...rootUser, ...alice);
    assert.equal(store.revision, 7);
    store.apply(enable);
    store.apply(authChange("userGrantRole", { name: "alice", role: "r" }));
    assert.equal(store.revision, 7);
    store.apply(authChange("disable"));
    store.apply(authChange("disable"));
    assert.equal(store.revision, 8);
  });

  it("know nobody any more whose credentials are from before they were switched off", () => {
    const store = storeAfter(...rootUser, ...alice, enable);
    const caller = { user: "alice", checkedAt: store.revision };
    store.assertKnown(caller);
    store.apply(authChange("disable"));
    store.apply(enable);
    assert.throws(() => store.assertKnown(caller), { code: "authRevisionOld" });
    store.assertKnown({ user: "alice", checkedAt: store.revision });
  });

  it("share what the same roles grant: a role may have many thousand permissions, and as many users", () => {
    const bob = [
      authChange("userAdd", { name: "bob" }),
      authChange("userGrantRole", { name: "bob", role: "r" }),
    ];
    const store = storeAfter(...alice, ...bob);
    const writable = (user: string) => store.writable({ user, checkedAt: store.revision });
    assert.ok(writable("alice")?.covers({ key: "a" as ByteString, rangeEnd: EMPTY }));
    assert.equal(writable("alice"), writable("bob"));
  });

  it("forget the key of tokens when they are switched off, and keep it when they are switched on twice", () => {
    const store = storeAfter(...rootUser, enable, authChange("enable", { tokenKey: "other" as ByteString }));
    assert.equal(store.tokenKey, tokenKey);
    store.apply(authChange("disable"));
    assert.equal(store.tokenKey, EMPTY);
  });

  it("take a role that is removed from all who have it", () => {
    const store = storeAfter(...rootUser, ...alice, enable, authChange("roleDelete", { role: "r" }));
    assert.deepEqual(store.user("alice")?.roles, []);
    const caller = { user: "alice", checkedAt: store.revision };
    assert.throws(() => store.assertReads(caller, permission("a")), { code: "permissionDenied" });
  });

  it("do not know who signed in before the password was changed, or the user made anew", () => {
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

  it("are the same after a snapshot", () => {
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

  it("are authRecordsMax at most", () => {
    const grant = (at: number) => permission(at.toString(36).padStart(6, "0"));
    const many = new AuthStore();
    many.restore(
      encodeAuthRecords({
        ...{ isEnabled: false, revision: 2, tokenKey: EMPTY, users: [] },
        roles: [
          { name: "r", permissions: Array.from({ length: limits.authRecordsMax - 2 }, (_, at) => grant(at)) },
        ],
      }),
    );
    many.apply(authChange("roleAdd", { role: "last" }));
    assert.throws(() => many.apply(authChange("roleAdd", { role: "more" })), { code: "authRecordsTooMany" });
    many.apply(authChange("roleDelete", { role: "last" }));
  });
});
