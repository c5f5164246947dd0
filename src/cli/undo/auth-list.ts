/** Lists the changes to users and roles, alone or for the list of change sets. */

import type { MetaStoreClient } from "../../client/index.ts";
import { commandText } from "../../lib/text/command-text.ts";
import {
  type AuthSet,
  authSetsOf,
  filterAuthChanges,
  mayListAuthSets,
  type Selection,
  setsWith,
} from "../../undo/index.ts";
import { ListPrinter } from "../framework/output/list-printer.ts";
import type { Output } from "../framework/output/output.ts";
import { authorText, noteText } from "../framework/output/stamp-text.ts";
import type { PastStore } from "../past/index.ts";
import { readAuthChanges } from "./auth-reader.ts";
import { reportStart, selectAuthChanges } from "./auth-selection.ts";
import { authSetRecord, authSetRow, differenceRecord, differenceText } from "./auth-text.ts";
import { authParagraphOf } from "./paragraph.ts";
import type { CliChoice } from "./selection-arguments.ts";

/** The entries for users and roles that belong in a list of change sets. */
export interface ListedAuthSets {
  /** Newest first. */
  readonly sets: readonly AuthSet[];
  readonly isAuthEnabled?: boolean;
  /** The message for the user if the entries could not be read. */
  readonly failure?: string;
}

export const noAuthSets: ListedAuthSets = { sets: [] };

/** Never rejects, so that it can run while the keys are read, and cannot break their list. */
export async function findAuthSets(store: PastStore, selection: Selection): Promise<ListedAuthSets> {
  try {
    if (!(await mayListAuthSets(store, selection))) return noAuthSets;
    const history = await readAuthChanges(store.client);
    const sets = setsWith(authSetsOf(history.changes), filterAuthChanges(history, selection.filter));
    return { sets, isAuthEnabled: history.status.isEnabled };
  } catch (error) {
    const { code = "", message } = error as Error & { readonly code?: string };
    if (["PERMISSION_DENIED", "UNIMPLEMENTED"].includes(code)) return noAuthSets;
    return {
      sets: [],
      failure: `The list lacks the changes to users and roles, which could not be read: ${message}`,
    };
  }
}

/** Prints the selected changes, newest first. Without an ID, a script gets one record for each change instead of each set. */
export async function logAuth(
  client: MetaStoreClient,
  choice: CliChoice,
  out: Output,
  limit = 0,
): Promise<void> {
  const history = await readAuthChanges(client);
  const selected = selectAuthChanges(history, choice).reverse();
  const sets = setsWith(authSetsOf(history.changes), selected);
  const limited = <T>(items: readonly T[]) => items.slice(0, limit || undefined);
  if (out.format === "table") {
    for (const set of limited(sets)) await out.bytes(authParagraphOf(set, out, Number.POSITIVE_INFINITY));
  } else if (choice.authIds?.length) {
    const list = new ListPrinter(out, "sets");
    for (const set of limited(sets)) await list.add(authSetRecord(set), authSetRow(set));
    await list.end({ more: limit > 0 && sets.length > limit });
  } else {
    const ids = new Map(sets.flatMap(({ id, changes }) => changes.map((change) => [change, id] as const)));
    const list = new ListPrinter(out, "changes");
    for (const change of limited(selected)) {
      const [{ stamp }, id = ""] = [change, ids.get(change)];
      const fields = [
        stamp.time ?? "-",
        authorText(stamp),
        noteText(stamp) || "-",
        differenceText(change),
        id,
      ];
      await list.add({ id, ...stamp, ...differenceRecord(change) }, fields.join("\t"));
    }
    await list.end({ more: limit > 0 && selected.length > limit });
  }
  reportStart(out, choice, history);
  out.remark(selected.length === 0 ? "no changes found" : `to undo a set: ${commandText("undo", "ID")}`);
}
