import assert from "node:assert/strict";
import { jointIndex, jointVote } from "../../src/server/raft/tracker/quorum.ts";
import { compareIds } from "../../src/server/raft/tracker/tracker.ts";
import type { Directive } from "./directives.ts";

const resultNames = { won: "VoteWon", lost: "VoteLost", pending: "VotePending" };

/**
 * Runs a `committed` or `vote` directive, which tests the quorum calculations in isolation. Also checks that
 * equivalent configurations give the same result.
 */
export function runQuorum({ command, args }: Directive): string {
  const valuesOf = (key: string) => args.find((argument) => argument.key === key)?.values;
  const incoming = (valuesOf("cfg") ?? []).map((id) => BigInt(id));
  const outgoingValues = valuesOf("cfgj") ?? [];
  const outgoing = outgoingValues[0] === "zero" ? [] : outgoingValues.map((id) => BigInt(id));
  const ids = [...new Set([...incoming, ...outgoing])];
  const given = valuesOf(command === "vote" ? "votes" : "idx") ?? [];
  if (given.length !== ids.length) {
    return `error: mismatched input (explicit or _) for voters ${ids.join(" ")}: ${given.join(" ")}`;
  }
  const values = new Map(ids.map((id, i) => [id, given[i]!] as const).filter(([, value]) => value !== "_"));
  if (command === "vote") {
    const votes = (id: bigint) => (values.has(id) ? values.get(id) === "y" : undefined);
    const result = jointVote(incoming, outgoing, votes);
    assert.equal(
      jointVote(outgoing, incoming, votes),
      result,
      "swapping the halves of a joint configuration must not change the result",
    );
    return resultNames[result];
  }
  if (command !== "committed") throw new Error(`unknown command ${command}`);
  const acked = new Map([...values].map(([id, value]) => [id, Number(value)]));
  const index = committedOf(incoming, outgoing, acked);
  return `${describe(ids, acked)}${index === Number.POSITIVE_INFINITY ? "∞" : index}\n`;
}

function committedOf(
  incoming: readonly bigint[],
  outgoing: readonly bigint[],
  acked: ReadonlyMap<bigint, number>,
): number {
  const committed = (one: readonly bigint[], other: readonly bigint[], of = acked) =>
    jointIndex(one, other, (id) => of.get(id));
  const index = committed(incoming, outgoing);
  assert.equal(
    committed(outgoing, incoming),
    index,
    "swapping the halves of a joint configuration must not change the result",
  );
  if (outgoing.length === 0) {
    assert.equal(
      committed(incoming, incoming),
      index,
      "a configuration joined with itself must give the same result",
    );
  }
  for (const [id, own] of acked) {
    // Lowering a voter's index must not change the result, unless it crosses the committed index.
    const lowered = new Map(acked);
    if (own > index) lowered.set(id, index);
    else if (own < index) lowered.set(id, 0);
    assert.equal(
      committed(incoming, outgoing, lowered),
      index,
      `lowering the index of voter ${id} must not change the result`,
    );
  }
  return index;
}

/**
 * Draws a bar chart of the voters' indexes. The length of a bar is the number of voters with a lower index.
 */
function describe(ids: readonly bigint[], acked: ReadonlyMap<bigint, number>): string {
  if (ids.length === 0) return "<empty majority quorum>";
  const count = ids.length;
  const rows = ids.map((id) => ({ id, index: acked.get(id), bar: 0 }));
  rows.sort((left, right) => (left.index ?? 0) - (right.index ?? 0) || compareIds(left.id, right.id));
  for (let i = 1; i < count; i++) {
    const before = rows[i - 1]!;
    rows[i]!.bar = (rows[i]!.index ?? 0) > (before.index ?? 0) ? i : before.bar;
  }
  rows.sort((left, right) => compareIds(left.id, right.id));
  const lines = rows.map(({ id, index, bar }) => {
    const drawn =
      index === undefined ? `?${" ".repeat(count)}` : `${"x".repeat(bar)}>${" ".repeat(count - bar)}`;
    return `${drawn} ${String(index ?? 0).padStart(5)}    (id=${id.toString(16)})\n`;
  });
  return `${" ".repeat(count)}    idx\n${lines.join("")}`;
}
