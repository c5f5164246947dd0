/** Gives each listed set its ID. An operation gets the ID that its command has printed, with the scope of the list. */

import {
  type Change,
  endedOperationId,
  type HistoryStore,
  Missing,
  namesIn,
  startRevisionOf,
} from "../../history/index.ts";
import { type ByteString, isEveryKey, OPEN_END, prefixEnd } from "../../lib/text/byte-string.ts";
import { type ChangeSet, checkText, originOf } from "./change-set.ts";
import { firstChangeOf } from "./entry.ts";
import { entryId, partialEntryId, type Scope, scopeText } from "./id.ts";
import type { Selection } from "./selection.ts";

type Described = Omit<ChangeSet, "id">;

export class SetIds {
  readonly #selection: Selection;
  /** The origin whose set each operation's ID selects. It is undefined if the list lacks the start of that set. */
  readonly #owners = new Map<string, string | undefined>();

  constructor(selection: Selection) {
    this.#selection = selection;
  }

  /** Returns whether {@link readOwner} has yet to see the operation of a change. */
  isUnknown({ stamp: { operation } }: Change): boolean {
    return operation !== undefined && !this.#owners.has(operation);
  }

  /** Finds the first writer of a change's operation, whom a filter or the end of the search can hide from the list. */
  async readOwner(store: HistoryStore, change: Change): Promise<void> {
    const { operation = "" } = change.stamp;
    const { query, scope, includes, hasHoles } = this.#selection;
    this.#owners.set(operation, undefined);
    if (hasHoles) return;
    const span = { from: startRevisionOf(operation) + 1, to: change.revision };
    const missing = new Missing();
    const first =
      span.from === span.to
        ? change
        : await firstChangeOf(store, { keys: query.keys, only: query.only, ...span, operation }, missing);
    if (first !== undefined && missing.gaps.length === 0 && includes(first))
      this.#owners.set(operation, originOf(first.stamp, scope.isByNote));
  }

  /** @param check - The sum of {@link checkOf} over the set's changes. */
  idOf(set: Described, check: number): string {
    const { operation } = set.stamp;
    const scope = this.#scopeOf(set);
    const isOwner = operation && this.#owners.get(operation) === originOf(set.stamp, scope.isByNote);
    const operationScope = isOwner ? this.#withPermissions(scope) : undefined;
    if (operation && operationScope) return endedOperationId(operation, set.to) + scopeText(operationScope);
    if (!set.isPartial) return entryId(set, checkText(check, set.stamp), scope);
    return partialEntryId(set.to, endCheckOf(set), this.#selection.query.from, scope);
  }

  /** Names only the searched prefix that a set lies in. If that is a user's permission, the ID then means the same to other users. */
  #scopeOf({ commonPrefix, stamp }: Described): Scope {
    const { scope } = this.#selection;
    const prefix = this.#searchedPrefixes().find(
      (each) => each !== undefined && commonPrefix.startsWith(each),
    );
    return {
      ...scope,
      ...(prefix && { prefixes: [prefix] }),
      isByNote: scope.isByNote && stamp.operation !== undefined,
    };
  }

  /** An operation's ID has no check value, so its scope must say what a restricted user has seen. Returns undefined if it cannot. */
  #withPermissions(scope: Scope): Scope | undefined {
    const { ranges } = this.#selection.query.keys;
    if (namesIn(scope).length > 0 || ranges.some(({ key, rangeEnd }) => isEveryKey(key, rangeEnd)))
      return scope;
    const prefixes = this.#searchedPrefixes();
    return prefixes.every((prefix) => prefix !== undefined) ? { ...scope, prefixes } : undefined;
  }

  /** Returns the prefix of each searched range, or undefined for a range of another form. */
  #searchedPrefixes(): (ByteString | undefined)[] {
    return this.#selection.query.keys.ranges.map(({ key, rangeEnd }) =>
      key !== OPEN_END && rangeEnd === prefixEnd(key) ? key : undefined,
    );
  }
}

/** Returns the check value of a set whose start is unread. It covers the origin, and the revision and time of the last change. */
export function endCheckOf({ to, stamp, endTime }: Described): string {
  return checkText(to, { ...stamp, ...(endTime && { time: endTime }) });
}
