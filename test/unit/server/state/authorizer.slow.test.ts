import assert from "node:assert/strict";
import { inspect } from "node:util";
import { alarmAction, permissionType, type RequestOp, type TxnRequest } from "../../../../src/codec/index.ts";
import { type ByteString, EMPTY, OPEN_END } from "../../../../src/lib/bytes.ts";
import { type ErrorName, RequestError } from "../../../../src/lib/errors.ts";
import { createPrng, type Prng } from "../../../../src/lib/prng.ts";
import { type AuthChange, authChange, type Caller, memberItself } from "../../../../src/server/auth/index.ts";
import type { Command, StateMachine } from "../../../../src/server/state/index.ts";
import { createState } from "../../../simulation/members/state-member.ts";
import { untilCollected } from "../../../support/harness/garbage.ts";
import { inRange } from "../../../support/in-range.ts";

/** Number of random pairs of request and permissions. Set ACCESS_PAIRS=1000000 for a long run. */
const PAIRS = Number(process.env["ACCESS_PAIRS"] ?? 20_000);

const keys = ["a", "b", "c", "d", "e"] as ByteString[];
const checkedAt = Number.MAX_SAFE_INTEGER;
const alice: Caller = { user: "alice", checkedAt };
const root: Caller = { user: "root", checkedAt };

interface Grant {
  readonly permType: number;
  readonly key: ByteString;
  readonly rangeEnd: ByteString;
}

function stateWith(grants: readonly Grant[]): StateMachine {
  const state = createState();
  const changes: AuthChange[] = [
    authChange("userAdd", { name: "root" }),
    authChange("userGrantRole", { name: "root", role: "root" }),
    authChange("userAdd", { name: "alice" }),
    // Each permission gets its own role, because a role's second permission for a range would replace its
    // first.
    ...grants.flatMap((permission, at) => [
      authChange("roleAdd", { role: `r${at}` }),
      authChange("roleGrantPermission", { role: `r${at}`, permission }),
      authChange("userGrantRole", { name: "alice", role: `r${at}` }),
    ]),
    authChange("enable", { tokenKey: "k" as ByteString }),
  ];
  for (const change of changes) state.apply({ kind: "auth", change });
  return state;
}

/** Returns a random range. It is never empty, so the sample keys show what it covers. */
function randomRange(prng: Prng): { key: ByteString; rangeEnd: ByteString } {
  const from = prng.below(keys.length);
  const kind = prng.below(4);
  const key = keys[from] as ByteString;
  if (kind < 2 || from === keys.length - 1) return { key, rangeEnd: kind === 0 ? OPEN_END : EMPTY };
  return { key, rangeEnd: keys[from + 1 + prng.below(keys.length - 1 - from)] as ByteString };
}

/**
 * One access in the reference model. The model samples every key, a point between each two keys, and one
 * after the last.
 */
type Access = readonly [kind: "read" | "write", at: string];
const places = [...keys.flatMap((key) => [key, `${key}x`]), "zz"];
const accessesOf = (
  kind: Access[0],
  { key, rangeEnd }: { key: ByteString; rangeEnd: ByteString },
): Access[] => places.filter((at) => inRange(at as ByteString, key, rangeEnd)).map((at) => [kind, at]);

function randomOperation(prng: Prng, depth: number): { operation: RequestOp; accesses: Access[] } {
  const range = randomRange(prng);
  const prevKv = prng.below(3) === 0;
  switch (prng.below(depth < 3 ? 4 : 3)) {
    case 0:
      return {
        operation: { case: "range", request: rangeRequest(range) },
        accesses: accessesOf("read", range),
      };
    case 1: {
      const one = { key: range.key, rangeEnd: EMPTY };
      const request = {
        key: range.key,
        value: EMPTY,
        lease: 0n,
        prevKv,
        ignoreValue: false,
        ignoreLease: false,
      };
      const accesses = [...accessesOf("write", one), ...(prevKv ? accessesOf("read", one) : [])];
      return { operation: { case: "put", request }, accesses };
    }
    case 2: {
      const accesses = [...accessesOf("write", range), ...(prevKv ? accessesOf("read", range) : [])];
      return { operation: { case: "deleteRange", request: { ...range, prevKv } }, accesses };
    }
    default: {
      const { request, accesses } = randomTxn(prng, depth + 1);
      return { operation: { case: "txn", request }, accesses };
    }
  }
}

function rangeRequest(range: { key: ByteString; rangeEnd: ByteString }) {
  return {
    ...range,
    limit: 0,
    revision: 0,
    sortOrder: 0,
    sortTarget: 0,
    serializable: false,
    keysOnly: false,
    countOnly: false,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
  };
}

function randomTxn(prng: Prng, depth: number): { request: TxnRequest; accesses: Access[] } {
  const conditions = Array.from({ length: prng.below(2) }, () => randomRange(prng));
  const [success, failure] = [0, 1].map(() =>
    Array.from({ length: prng.below(3) }, () => randomOperation(prng, depth)),
  ) as [ReturnType<typeof randomOperation>[], ReturnType<typeof randomOperation>[]];
  const compare = conditions.map((range) => ({
    ...range,
    result: 0,
    target: 0,
    union: { case: "version", value: 0 } as const,
  }));
  return {
    request: {
      compare,
      success: success.map(({ operation }) => operation),
      failure: failure.map(({ operation }) => operation),
    },
    accesses: [
      ...conditions.flatMap((range) => accessesOf("read", range)),
      ...[...success, ...failure].flatMap(({ accesses }) => accesses),
    ],
  };
}

/** Grants leases 1, 2 and 3 and attaches random keys to them. */
function attachKeys(state: StateMachine, prng: Prng): void {
  for (const id of [1n, 2n, 3n])
    state.apply({ kind: "leaseGrant", id, ttl: 100, leaseTimeMs: 0 }, true, true, root);
  for (const key of keys) {
    const request = { key, value: EMPTY, prevKv: false, ignoreValue: false, ignoreLease: false };
    state.apply({ kind: "put", request: { ...request, lease: BigInt(prng.below(4)) } }, true, true, root);
  }
}

const leaseAccesses = (kind: Access[0], state: StateMachine, id: bigint): Access[] =>
  [...(state.lessor.keysOf(id) ?? [])].map((key) => [kind, key]);

/**
 * Returns a random request, the accesses it needs, and the check that its service would run. Watches use the
 * same check as ranges.
 */
function randomCheck(
  prng: Prng,
  state: StateMachine,
): { request: unknown; accesses: Access[]; check(): unknown } {
  const { authorizer } = state;
  const id = BigInt(1 + prng.below(3));
  const ofCommand = (request: Command, accesses: Access[]) => ({
    request,
    accesses,
    check: () => authorizer.assertCommand(request, alice),
  });
  const kind = prng.below(10);
  if (kind === 0)
    return ofCommand({ kind: "leaseRevoke", request: { id } }, leaseAccesses("write", state, id));
  if (kind === 1)
    return {
      request: { keepAlive: id },
      accesses: leaseAccesses("write", state, id),
      check: () => authorizer.assertLease(id, alice),
    };
  if (kind === 2)
    return {
      request: { keysOf: id },
      accesses: leaseAccesses("read", state, id),
      check: () => [...authorizer.assertReadLeases([id], alice)],
    };
  if (kind < 6) {
    const { request, accesses } = randomTxn(prng, 1);
    return ofCommand({ kind: "txn", request }, accesses);
  }
  const { operation, accesses } = randomOperation(prng, 3);
  if (operation.case === "range")
    return { request: operation, accesses, check: () => authorizer.assertRead(operation.request, alice) };
  if (operation.case === "deleteRange")
    return ofCommand({ kind: "deleteRange", request: operation.request }, accesses);
  assert.ok(operation.case === "put");
  const lease = prng.below(2) === 0 ? id : 0n;
  const request = { ...operation.request, lease };
  return ofCommand({ kind: "put", request }, [...accesses, ...leaseAccesses("write", state, lease)]);
}

function isGranted([kind, at]: Access, grants: readonly Grant[]): boolean {
  const type = kind === "read" ? permissionType.read : permissionType.write;
  return grants.some(
    ({ permType, key, rangeEnd }) =>
      (permType === type || permType === permissionType.readWrite) &&
      inRange(at as ByteString, key, rangeEnd),
  );
}

function rejectionOf(work: () => unknown): ErrorName | undefined {
  try {
    work();
    return undefined;
  } catch (error) {
    assert.ok(error instanceof RequestError, String(error));
    return error.code;
  }
}

describe("Authorizer", () => {
  const seed = Number(process.env["METASTORE_SEED"] ?? 1);
  it(`permits exactly what was granted, for ${PAIRS} random requests and grants (seed ${seed}; CVE-2026-33343, CVE-2026-44283)`, function () {
    this.timeout(600_000);
    const prng = createPrng(seed);
    let permitted = 0;
    for (let pair = 0; pair < PAIRS;) {
      const grants = Array.from({ length: prng.below(6) }, () => ({
        permType: prng.below(3),
        ...randomRange(prng),
      }));
      const state = stateWith(grants);
      attachKeys(state, prng);
      for (let each = 0; each < 50; each++, pair++) {
        const { request, accesses, check } = randomCheck(prng, state);
        const isAllowed = accesses.every((access) => isGranted(access, grants));
        const rejection = rejectionOf(check);
        if (rejection !== (isAllowed ? undefined : "permissionDenied"))
          assert.fail(inspect({ rejection, grants, request, accesses }, { depth: 9 }));
        if (isAllowed && accesses.length > 0) permitted++;
      }
    }
    assert.ok(permitted > PAIRS / 100, "too few requests were permitted for the test to be meaningful");
  });

  const put = (key: string, lease = 0n): Command => ({
    kind: "put",
    request: {
      key: key as ByteString,
      value: EMPTY,
      lease,
      prevKv: false,
      ignoreValue: false,
      ignoreLease: false,
    },
  });
  const onlyRoot: Command[] = [
    { kind: "compaction", request: { revision: 1, physical: false } },
    { kind: "alarm", request: { action: alarmAction.activate, memberId: 1n, alarm: 1 } },
    { kind: "auth", change: authChange("disable") },
  ];
  const all: Command[] = [
    ...onlyRoot,
    put("a"),
    { kind: "leaseGrant", id: 1n, ttl: 5, leaseTimeMs: 0 },
    { kind: "leaseRevoke", request: { id: 1n } },
  ];

  it("rejects commands without credentials, and lets only root or the server itself run admin commands", () => {
    const { authorizer } = stateWith([]);
    for (const command of all) {
      assert.equal(
        rejectionOf(() => authorizer.assertCommand(command, undefined)),
        "userEmpty",
        command.kind,
      );
      assert.equal(
        rejectionOf(() => authorizer.assertCommand(command, memberItself)),
        undefined,
        command.kind,
      );
      assert.equal(
        rejectionOf(() => authorizer.assertCommand(command, root)),
        undefined,
        command.kind,
      );
    }
    for (const command of onlyRoot)
      assert.equal(
        rejectionOf(() => authorizer.assertCommand(command, alice)),
        "permissionDenied",
        command.kind,
      );
  });

  it("allows commands without credentials while authentication is disabled", () => {
    const { authorizer } = createState();
    for (const command of all) authorizer.assertCommand(command, undefined);
  });

  it("allows using a lease only while the caller may write all of its keys", () => {
    const state = stateWith([
      { permType: permissionType.write, key: "a" as ByteString, rangeEnd: "c" as ByteString },
    ]);
    const apply = (command: Command, caller: Caller) =>
      rejectionOf(() => state.apply(command, true, true, caller));
    assert.equal(apply({ kind: "leaseGrant", id: 7n, ttl: 100, leaseTimeMs: 0 }, alice), undefined);
    assert.equal(apply(put("a", 7n), alice), undefined);
    assert.equal(apply(put("b", 7n), alice), undefined);
    assert.equal(apply(put("d", 7n), root), undefined);
    assert.equal(apply(put("a", 7n), alice), "permissionDenied");
    assert.equal(
      rejectionOf(() => state.authorizer.assertLease(7n, alice)),
      "permissionDenied",
    );
    assert.equal(apply({ kind: "leaseRevoke", request: { id: 7n } }, alice), "permissionDenied");
    assert.equal(
      apply(
        { kind: "deleteRange", request: { key: "d" as ByteString, rangeEnd: EMPTY, prevKv: false } },
        root,
      ),
      undefined,
    );
    assert.equal(apply({ kind: "leaseRevoke", request: { id: 7n } }, alice), undefined);
  });

  it("scans a lease's keys for write permission only once per user, even if several users take turns using the lease", () => {
    const state = stateWith([{ permType: permissionType.write, key: "a" as ByteString, rangeEnd: OPEN_END }]);
    for (const change of [
      authChange("userAdd", { name: "bob" }),
      authChange("roleAdd", { role: "b" }),
      authChange("roleGrantPermission", {
        role: "b",
        permission: { permType: permissionType.write, key: "b" as ByteString, rangeEnd: "d" as ByteString },
      }),
      authChange("userGrantRole", { name: "bob", role: "b" }),
    ])
      state.apply({ kind: "auth", change }, true, true, root);
    const apply = (command: Command, caller: Caller) =>
      rejectionOf(() => state.apply(command, true, true, caller));
    const bob = { user: "bob", checkedAt };
    apply({ kind: "leaseGrant", id: 7n, ttl: 100, leaseTimeMs: 0 }, root);
    apply(put("b", 7n), root);
    const leaseKeys = state.lessor.keysOf(7n) as Set<ByteString>;
    let scans = 0;
    leaseKeys[Symbol.iterator] = () => {
      scans++;
      return leaseKeys.values();
    };
    for (let i = 0; i < 10; i++)
      for (const caller of [alice, bob, root])
        assert.equal(apply(put(`b${i}${caller.user}`, 7n), caller), undefined);
    assert.equal(scans, 2);
    assert.equal(apply(put("a", 7n), root), undefined);
    for (let i = 0; i < 10; i++) assert.equal(apply(put("b", 7n), bob), "permissionDenied");
    assert.equal(apply(put("aa", 7n), alice), undefined);
    assert.equal(scans, 2);
  });

  it("forgets the permission checks of leases that have ended", async () => {
    const state = stateWith([{ permType: permissionType.write, key: "a" as ByteString, rangeEnd: OPEN_END }]);
    const apply = (command: Command) => state.apply(command, true, true, root);
    const checkShortLease = (id: bigint): void => {
      apply({ kind: "leaseGrant", id, ttl: 100, leaseTimeMs: 0 });
      state.authorizer.assertLease(id, alice);
      apply({ kind: "leaseRevoke", request: { id } });
    };
    checkShortLease(1n);
    // After the next change of a user, only the cached check refers to these permissions.
    const permissions = new WeakRef(state.authorizer.users.writable(alice)!);
    apply({ kind: "auth", change: authChange("userGrantRole", { name: "alice", role: "root" }) });
    apply({ kind: "auth", change: authChange("userRevokeRole", { name: "alice", role: "root" }) });
    for (let id = 2n; id < 10n; id++) checkShortLease(id);
    await untilCollected(permissions);
    assert.equal(state.lessor.size, 0);
  });

  it("yields periodically while checking a user's permission to read many leases, even if the leases have no keys", () => {
    const state = stateWith([]);
    const ids = Array.from({ length: 20_000 }, (_, at) => BigInt(at + 1));
    for (const id of ids) state.apply({ kind: "leaseGrant", id, ttl: 100, leaseTimeMs: 0 }, true, true, root);
    assert.ok([...state.authorizer.assertReadLeases(ids, alice)].length > 2);
  });
});
