import assert from "node:assert/strict";
import { type AuthChangeKind, alarmAction, alarmType, authChangeKinds } from "../../../../src/codec/index.ts";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";
import { RequestError } from "../../../../src/lib/errors.ts";
import { authChange, type Caller } from "../../../../src/server/auth/index.ts";
import { putsOf } from "../../../../src/server/node/quotas/growth.ts";
import {
  type Command,
  type CommandKind,
  decodeCommand,
  encodeProposed,
  hasCommandKind,
  type StateMachine,
  specOf,
} from "../../../../src/server/state/index.ts";
import { createState } from "../../../simulation/members/state-member.ts";
import { commandSamples } from "./command-samples.ts";

const samples: readonly Command[] = Object.values(commandSamples);
const id = { proposer: 1n, incarnationId: 2, sequence: 3 };

/** The log entry of each sample. Existing logs contain these bytes, so they must never change. */
const encodings: Record<CommandKind, string> = {
  put: "08011002180322080a016b12017620018201050a01751004",
  deleteRange: "0801100218032a050a016b18018201050a01751004",
  txn: "080110021803320c120a12080a016b12017620018201050a01751004",
  compaction: "0801100218033a04080110018201050a01751004",
  leaseGrant: "08011002180342070808103c18e8078201050a01751004",
  leaseRevoke: "0801100218034a0208078201050a01751004",
  leaseTick: "080110021803520a08d00f1205080710a8468201050a01751004",
  leaseFloat: "0801100218035a0d0a0b07ffffffffffffffffff018201050a01751004",
  alarm: "08011002180362060801100218018201050a01751004",
  memberAttributes: "0801100218036a0f08021201621a08687474703a2f2f628201050a01751004",
  auth: "0801100218037a0808031201752201688201050a01751004",
  clusterVersion: "080110021803720208048201050a01751004",
  commitTime: "0801100218038a010308b8178201050a01751004",
  quotaSet: "0801100218039a01090a016b1001180220038201050a01751004",
  quotaRemove: "080110021803a201030a016b8201050a01751004",
  restrictedTxn: "080110021803aa01110a0c120a12080a016b12017620011201708201050a01751004",
  beginTimeline:
    "080110021803b201210a10303132333435363738396162636465661209626f6f747374726170180520078201050a01751004",
  forget: "080110021803c2010208018201050a01751004",
  hashExpiry: "080110021803ca010308b8178201050a01751004",
};

function rejectionOf(run: () => unknown): string | undefined {
  try {
    run();
    return undefined;
  } catch (error) {
    if (error instanceof RequestError) return error.code;
    throw error;
  }
}

/** Returns a state with authentication enabled, a user without roles, and a key on lease 7. */
function stateWithAuth(): StateMachine {
  const state = createState();
  state.apply({ ...commandSamples.leaseGrant, id: 7n });
  state.apply({ kind: "put", request: { ...commandSamples.put.request, lease: 7n } });
  state.apply(commandSamples.quotaSet);
  for (const change of [
    authChange("userAdd", { name: "root" }),
    authChange("userGrantRole", { name: "root", role: "root" }),
    authChange("userAdd", { name: "nobody" }),
    authChange("enable", { tokenKey: fromUtf8("k") }),
  ])
    state.apply({ kind: "auth", change });
  return state;
}

describe("The table of commands", () => {
  const userNamed = (user: string): Caller => ({ user, checkedAt: Number.MAX_SAFE_INTEGER });
  const changeOf = (kind: AuthChangeKind): Command => ({ kind: "auth", change: authChange(kind) });
  const allCommands = [...samples, ...authChangeKinds.map(changeOf)];

  it("encodes every kind as the bytes that existing logs contain, and decodes them again", () => {
    for (const command of samples) {
      const proposed = { id, command, caller: { user: "u", checkedAt: 4 } };
      assert.equal(encodeProposed(proposed).toString("hex"), encodings[command.kind], command.kind);
      assert.deepEqual(decodeCommand(Buffer.from(encodings[command.kind], "hex")), proposed);
    }
  });

  it("describes every kind with at least one field, for wal dump", () => {
    for (const command of samples)
      assert.notDeepEqual(
        specOf(command).describe(command),
        {},
        `the description of ${command.kind} is empty`,
      );
  });

  it("distinguishes every kind from all others without decoding the entry", () => {
    for (const command of samples) {
      const entry = encodeProposed({ id, command });
      assert.deepEqual(
        samples.filter(({ kind }) => hasCommandKind(entry, kind)),
        [command],
      );
    }
  });

  it("authorizes no kind of command and no kind of auth change for an anonymous client", () => {
    const { authorizer } = stateWithAuth();
    assert.deepEqual(
      allCommands.filter(
        (command) => rejectionOf(() => authorizer.assertCommand(command, undefined)) === undefined,
      ),
      [],
    );
  });

  it("authorizes only a lease grant for a user without roles", () => {
    const { authorizer } = stateWithAuth();
    const isAllowed = (command: Command) =>
      rejectionOf(() => authorizer.assertCommand(command, userNamed("nobody"))) === undefined;
    assert.deepEqual(allCommands.filter(isAllowed), [commandSamples.leaseGrant]);
  });

  it("rejects the members' own commands even for root, but applies their log entries, which have no caller", () => {
    const state = stateWithAuth();
    const denied = samples.filter(
      (command) =>
        rejectionOf(() => state.authorizer.assertCommand(command, userNamed("root"))) !== undefined,
    );
    assert.deepEqual(
      denied.map(({ kind }) => kind),
      [
        "leaseTick",
        "leaseFloat",
        "memberAttributes",
        "clusterVersion",
        "commitTime",
        "beginTimeline",
        "hashExpiry",
      ],
    );
    assert.deepEqual(
      samples.filter((command) => rejectionOf(() => state.apply(command)) === undefined),
      denied,
    );
  });

  for (const [alarm, expected] of [
    ["noSpace", ["put", "txn", "leaseGrant", "restrictedTxn"]],
    [
      "corrupt",
      ["put", "deleteRange", "txn", "compaction", "leaseGrant", "leaseRevoke", "restrictedTxn", "forget"],
    ],
  ] as const) {
    it(`rejects exactly ${expected.join(", ")} while the ${alarm} alarm is active`, () => {
      const rejected = samples.filter((command) => {
        const state = createState();
        state.alarms.apply({ action: alarmAction.activate, memberId: 1n, alarm: alarmType[alarm] });
        return rejectionOf(() => state.apply(command)) === alarm;
      });
      assert.deepEqual(
        rejected.map(({ kind }) => kind),
        expected,
      );
    });
  }

  it("declares a put for exactly the kinds that store a value, so that none escapes the quotas per prefix", () => {
    for (const command of samples) {
      const state = stateWithAuth();
      state.store.onCommit((_revision, records) => {
        hasStored = records?.some(({ tombstone }) => !tombstone) ?? false;
      });
      let hasStored = false;
      state.apply(command, true, true, userNamed("root"));
      assert.equal(putsOf(specOf(command).keyOperations(command)).length > 0, hasStored, command.kind);
    }
  });

  it("declares exactly the kinds that create a revision, so that each revision gets a commit time", () => {
    for (const command of samples) {
      const state = stateWithAuth();
      const before = state.store.currentRevision;
      state.apply(command, true, true, userNamed("root"));
      // A new timeline changes no key, so its revision needs neither a stamp nor a time of its own.
      const hasWritten = state.store.currentRevision > before && command.kind !== "beginTimeline";
      assert.equal(specOf(command).mayCreateRevision, hasWritten, command.kind);
      assert.ok(specOf(command).needsCommitTime || !specOf(command).mayCreateRevision, command.kind);
    }
  });
});
