import assert from "node:assert/strict";
import type { Entry } from "../../../../src/history/index.ts";
import { planAuthUndo } from "../../../../src/undo/auth/auth-plan.ts";
import { historyOf } from "./auth-history.ts";

/** The writes of `bad` are selected, and those of `undo` have the note of the undo. */
function plan(writes: readonly string[]) {
  const { changes, current } = historyOf(writes);
  const selected = new Set(changes.filter(({ stamp }) => stamp.author === "bad"));
  return planAuthUndo({ changes, selected, current, note: "undo" });
}

function stateText(entry: Entry | undefined): string {
  if (entry === undefined) return "removed";
  return ["=", ...entry.grants.keys(), entry.passwordHash ?? ""].join(" ").trim();
}

const CHANGED_LATER = "it was changed again later";
const EXPIRED = "its earlier password has expired with the change log's retention";

const cases: readonly {
  title: string;
  writes: string[];
  steps: string[];
  conflicts?: Record<string, string>;
}[] = [
  {
    title: "restores the state before consecutive selected changes",
    writes: ["ok role/r = a b", "bad role/r = a", "bad role/r ="],
    steps: ["role/r = a b"],
  },
  {
    title: "undoes only the last run if another change lies between the selected ones",
    writes: ["ok role/r = a", "bad role/r =", "ok role/r = b", "bad role/r = b c"],
    steps: ["role/r = b"],
  },
  {
    title: "keeps an entry that was changed again later",
    writes: ["ok user/u = #1", "bad user/u = #2", "ok user/u = #3"],
    steps: [],
    conflicts: { "user/u": CHANGED_LATER },
  },
  {
    title: "gives no role back to a user whose earlier password has expired",
    writes: [
      "ok role/r = a",
      "ok user/u = role/r role/root #expired:1",
      "bad user/u = role/r #2",
      "bad role/r removed",
    ],
    steps: ["role/r = a"],
    conflicts: { "user/u": EXPIRED },
  },
  {
    title: "does not add a removed user whose password has expired",
    writes: ["ok user/u = #expired:1", "ok user/v = #2", "bad user/u removed", "bad user/v removed"],
    steps: ["user/v = #2"],
    conflicts: { "user/u": EXPIRED },
  },
  {
    title: "removes an added user whose first password has expired",
    writes: ["bad user/u = #expired:1", "bad user/u = #2"],
    steps: ["user/u removed"],
  },
  {
    title: "reports no conflict if a later change has restored the entry",
    writes: ["ok role/r = a", "bad role/r =", "ok role/r = a"],
    steps: [],
  },
  {
    title: "finishes an interrupted undo",
    writes: ["ok role/r = a b", "bad role/r removed", "undo role/r =", "undo role/r = a"],
    steps: ["role/r = a b"],
  },
  {
    title: "does not restore a permission that another undo with the same note has revoked",
    writes: ["ok role/r = a", "bad role/r =", "undo role/r = a", "undo role/r ="],
    steps: [],
    conflicts: { "role/r": CHANGED_LATER },
  },
  {
    title: "gives a removed role back to its holders, and keeps their other changes",
    writes: ["ok role/r = a", "ok user/u = role/r #1", "bad role/r removed", "ok user/u = #2"],
    steps: ["role/r = a", "user/u = role/r #2"],
  },
  {
    title: "does not give a removed role to a new user with the name of its holder",
    writes: [
      "ok role/r = a",
      "ok user/u = role/r #1",
      "bad role/r removed",
      "ok user/u removed",
      "ok user/u = #2",
    ],
    steps: ["role/r = a"],
  },
  {
    title: "does not give a removed role back if its grant is also selected",
    writes: ["ok role/r = a", "ok user/u = #1", "bad user/u = role/r #1", "bad role/r removed"],
    steps: ["role/r = a"],
  },
  {
    title: "keeps an added role that another change has granted",
    writes: ["bad role/r = a", "ok user/u = role/r"],
    steps: [],
    conflicts: { "role/r": "it is still granted to user/u" },
  },
  {
    title: "restores a user without a role that was removed later",
    writes: ["ok role/r = a", "ok user/u = role/r role/root", "bad user/u removed", "ok role/r removed"],
    steps: ["user/u = role/root"],
    conflicts: { "user/u": "it cannot get the removed role/r" },
  },
  {
    title: "reports no conflict with a later change that has been undone",
    writes: ["ok role/r = a b", "bad role/r = a", "ok role/r = a c", "undo1 role/r = a"],
    steps: ["role/r = a b"],
  },
  {
    title: "keeps a later change whose undo has been undone",
    writes: [
      "ok role/r = a b",
      "bad role/r = a",
      "ok role/r = a c",
      "undo1 role/r = a",
      "undo2 role/r = a c",
    ],
    steps: [],
    conflicts: { "role/r": CHANGED_LATER },
  },
  {
    title: "keeps later changes that cancel each other without an undo",
    writes: ["ok role/r = a b", "bad role/r = a", "ok role/r = a b", "ok role/r = a"],
    steps: [],
    conflicts: { "role/r": CHANGED_LATER },
  },
  {
    title: "revokes a role whose later removal has been undone",
    writes: [
      "ok role/r = a",
      "ok user/u = #1",
      "bad user/u = role/r #1",
      "ok role/r removed",
      "undo1 role/r =",
      "undo1 role/r = a",
      "undo1 user/u = role/r #1",
    ],
    steps: ["user/u = #1"],
  },
  {
    title: "makes removals last",
    writes: ["ok user/u = #1", "bad role/r = a", "bad user/u removed"],
    steps: ["user/u = #1", "role/r removed"],
  },
];

describe("planAuthUndo", () => {
  for (const { title, writes, steps, conflicts = {} } of cases) {
    it(title, () => {
      const planned = plan(writes);
      assert.deepEqual(
        planned.steps.map(({ name, after }) => `${name} ${stateText(after)}`),
        steps,
      );
      assert.deepEqual(Object.fromEntries(planned.conflicts), conflicts);
    });
  }

  it("reports whether the user root keeps the role root", () => {
    assert.equal(plan(["ok user/root =", "bad user/root = role/root"]).hasRootUser, false);
    assert.equal(plan(["ok user/root = role/root", "bad role/r ="]).hasRootUser, true);
  });
});
