import assert from "node:assert/strict";
import { decodeAuthRecords, permissionType } from "../../../../src/codec/index.ts";
import { type ByteString, EMPTY, toBytes } from "../../../../src/lib/bytes.ts";
import { type AuthChange, AuthStore, authChange } from "../../../../src/server/auth/index.ts";
import { ReadGrants } from "../../../../src/server/auth/read-grants.ts";

const rangeOf = (key: string, rangeEnd = "") => ({
  key: key as ByteString,
  rangeEnd: rangeEnd as ByteString,
});
const permissionOf = (key: string, type: keyof typeof permissionType) => ({
  permType: permissionType[type],
  ...rangeOf(`${key}/`, `${key}0`),
});
const permit = (role: string, key: string, type: keyof typeof permissionType = "read") =>
  authChange("roleGrantPermission", { role, permission: permissionOf(key, type) });
const forbid = (role: string, key: string) =>
  authChange("roleRevokePermission", { role, permission: permissionOf(key, "read") });
const grant = (role: string, name = "alice") => authChange("userGrantRole", { name, role });
const revoke = (role: string) => authChange("userRevokeRole", { name: "alice", role });
const addAlice = authChange("userAdd", { name: "alice" });
const addRole = (role: string) => authChange("roleAdd", { role });

describe("The revision since which a user may read a key", () => {
  let store: AuthStore;

  /** Applies each change to a store that has been restored from its encoding, as after a restart. */
  function applyAt(
    revision: number,
    changes: AuthChange[],
    { isUndo = false, hasGrantRevision = true } = {},
  ) {
    const operation = `1-0123456789${isUndo ? ":auth" : ""}` as ByteString;
    const stamp = { authorKind: 1, author: EMPTY, note: EMPTY, timeMs: 1, operation };
    for (const change of changes) {
      store.apply(change, { stamp, revision, hasGrantRevision });
      const encoded = store.encoded();
      store = new AuthStore();
      store.restore(encoded);
    }
  }

  const revisionOf = (key: string, user = "alice") =>
    store.readGrantsIn({ user, checkedAt: Number.MAX_SAFE_INTEGER }, rangeOf(`${key}/x`))[0]?.revision;

  beforeEach(() => {
    store = new AuthStore();
    applyAt(1, [addAlice, addRole("r"), addRole("q")]);
  });

  it("is that of the permission or of the role's grant, whichever came later", () => {
    applyAt(10, [permit("r", "b")]);
    applyAt(20, [grant("r")]);
    assert.equal(revisionOf("b"), 20);
    applyAt(30, [permit("r", "a")]);
    assert.deepEqual([revisionOf("a"), revisionOf("b")], [30, 20]);
  });

  it("is the earliest among the roles that the user still has", () => {
    applyAt(10, [permit("r", "a"), permit("q", "a"), grant("r")]);
    applyAt(20, [grant("q")]);
    assert.equal(revisionOf("a"), 10);
    applyAt(30, [revoke("r")]);
    assert.equal(revisionOf("a"), 20);
  });

  it("stays if a grant is repeated, or if the permission gains writes", () => {
    applyAt(10, [permit("r", "a"), grant("r")]);
    applyAt(20, [permit("r", "a"), grant("r"), permit("r", "a", "readWrite")]);
    applyAt(30, [authChange("userChangePassword", { name: "alice", passwordHash: "$" })]);
    assert.equal(revisionOf("a"), 10);
  });

  it("does not count the time in which the permission allowed only writes", () => {
    applyAt(10, [permit("r", "a", "write"), grant("r")]);
    applyAt(20, [permit("r", "a", "readWrite")]);
    assert.equal(revisionOf("a"), 20);
  });

  it("is 0 with the root role", () => {
    applyAt(10, [grant("root")]);
    assert.equal(revisionOf("a"), 0);
  });

  it("stays 0 for a grant of an earlier cluster version, which stores no revision", () => {
    applyAt(10, [permit("r", "b"), grant("r")], { hasGrantRevision: false });
    const { users, roles } = decodeAuthRecords(toBytes(store.encoded()));
    assert.deepEqual(
      [...users, ...roles].flatMap(({ grantRevisions }) => grantRevisions),
      [],
    );
    applyAt(20, [permit("r", "a"), permit("r", "b"), grant("q"), grant("r")]);
    assert.deepEqual([revisionOf("a"), revisionOf("b")], [20, 0]);
  });

  const losses: Record<string, [lose: AuthChange[], regain: AuthChange[]]> = {
    "the revocation of the role": [[revoke("r")], [grant("r")]],
    "the revocation of the permission": [[forbid("r", "a")], [permit("r", "a")]],
    "a change to a permission for writes": [
      [permit("r", "a", "write")],
      [forbid("r", "a"), permit("r", "a")],
    ],
    "the removal of the user": [[authChange("userDelete", { name: "alice" })], [addAlice, grant("r")]],
    "the removal of the role": [
      [authChange("roleDelete", { role: "r" })],
      [addRole("r"), permit("r", "a"), grant("r")],
    ],
  };
  for (const [name, [lose, regain]] of Object.entries(losses))
    for (const isUndo of [true, false])
      it(`${isUndo ? "is restored by an undo of" : "starts anew with a grant after"} ${name}`, () => {
        applyAt(5, [permit("r", "a"), authChange("userAdd", { name: "adam" }), grant("r", "adam")]);
        applyAt(10, [grant("r")]);
        applyAt(20, lose);
        applyAt(30, regain, { isUndo });
        assert.equal(revisionOf("a"), isUndo ? 10 : 30);
      });
});

describe("ReadGrants", () => {
  it("gives each key the earliest revision of the grants that cover it, for all triples of ranges", () => {
    const keys = ["a", "b", "c", "d"];
    const ranges = keys.flatMap((key) =>
      ["", "\0", ...keys.filter((end) => end > key)].map((end) => rangeOf(key, end)),
    );
    const probes = ["0", ...keys.flatMap((key) => [key, `${key}\0`, `${key}x`])];
    const contains = ({ key, rangeEnd }: (typeof ranges)[number], probe: string) =>
      rangeEnd === "" ? probe === key : probe >= key && (rangeEnd === "\0" || probe < rangeEnd);
    const triples = ranges.flatMap((a) => ranges.flatMap((b) => ranges.map((c) => [a, b, c])));
    for (const triple of triples) {
      const grants = triple.map((range, at) => ({ ...range, revision: (at + 2) % 3 }));
      const resolved = new ReadGrants(grants);
      for (const wanted of [rangeOf("\0", "\0"), rangeOf("ax", "c"), rangeOf("b")]) {
        const parts = resolved.partsOf(wanted);
        const revisionsAt = (list: typeof grants, probe: string) =>
          list.filter((each) => contains(each, probe)).map(({ revision }) => revision);
        assert.equal(
          probes.map((probe) => revisionsAt(parts, probe)).join(" "),
          probes
            .map((probe) => (contains(wanted, probe) ? Math.min(...revisionsAt(grants, probe)) : ""))
            .join(" "),
        );
      }
    }
  });
});
