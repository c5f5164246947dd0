/** Builds a history of changes to users and roles from a short notation. */

import assert from "node:assert/strict";
import type { AuthChange, Entry } from "../../../../src/history/index.ts";
import { holdersOf, withGrants } from "../../../../src/undo/auth/auth-changes.ts";

/**
 * A write has the form `WHO NAME = GRANT... #HASH`, or `WHO NAME removed`. `undo1`, `undo2` and so on are operations that undo.
 * `#expired:N` is an expired hash.
 */
export function historyOf(writes: readonly string[]) {
  const current = new Map<string, Entry>();
  const changes = writes.map((write): AuthChange => {
    const [who = "", name = "", verb, ...words] = write.split(" ");
    const before = current.get(name);
    const after = verb === "removed" ? undefined : entryOf(words);
    const holders = after === undefined ? holdersOf(current, name) : [];
    for (const holder of holders)
      current.set(holder, withGrants(current.get(holder), [], [name]) ?? assert.fail());
    if (after === undefined) current.delete(name);
    else current.set(name, after);
    const undo = /^undo\d/.test(who) && { operation: who, undoes: "auth" };
    return {
      name,
      before,
      after,
      holders,
      revision: 1,
      stamp: { authorKind: "user", author: who, note: who, ...undo },
    };
  });
  return { changes, current };
}

function entryOf(words: readonly string[]): Entry {
  const grants = words.filter((word) => !word.startsWith("#"));
  return {
    passwordHash: words.find((word) => word.startsWith("#"))?.replace(/^#(?=expired:)/, ""),
    grants: new Map(grants.map((grant) => [grant, undefined])),
  };
}
