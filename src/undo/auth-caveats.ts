/** Finds the changes to users and roles that a chosen operation has made besides those to keys. A plan has only the keys. */

import { type ClusterPoint, namesIn, type UndoStore } from "../history/index.ts";
import { authTestOf, mayListAuthSets } from "./auth/auth-sets.ts";
import type { Caveat } from "./caveats.ts";
import type { Choice } from "./change-sets/choice.ts";

/** Returns no caveat for changes that have been undone, or that the user may not read. */
export async function findAuthCaveats(
  store: UndoStore,
  { ids = [], filter }: Choice,
  point: ClusterPoint,
): Promise<Caveat[]> {
  // An ID with a scope stands only for some keys.
  const operations = ids.flatMap((id) =>
    id.kind === "operation" && namesIn(id.scope).length === 0 ? [id.operation] : [],
  );
  if (operations.length === 0 || !(await mayListAuthSets(store, { filter, point }))) return [];
  const found = await store.authChanges?.(operations).catch((error: unknown) => {
    // After any other failure, the undo could count as complete although a grant stays.
    if (store.failureOf(error).kind !== "forbidden") throw error;
  });
  if (!found) return [];
  const passes = authTestOf(filter, found.authEnabled);
  const left = found.sets.filter(({ undone, changes }) => undone !== "all" && changes.some(passes));
  return left.length > 0 ? [{ kind: "authSets", effect: "incomplete", ids: left.map(({ id }) => id) }] : [];
}
