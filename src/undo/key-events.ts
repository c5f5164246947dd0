/**
 * Collects the changes that a plan depends on in any order, and yields them as the past of each key. The chosen changes and those of
 * others are in separate lists, and a `KeyPast` can be had only from both.
 */

import { authorOf, type Change, isRoutine } from "../history/index.ts";
import type { JsonStamp } from "../lib/api/stamp.ts";
import type { ByteString } from "../lib/text/byte-string.ts";
import { type List, type Lists, mergeSorted } from "../plan/index.ts";
import { originOf, PAUSE_MS_MAX } from "./change-sets/change-set.ts";
import { originTagOf } from "./change-sets/undone.ts";
import { type KeyEvent, type KeyPast, keyPastsOf } from "./key-rules/key-past.ts";

/** What the chosen changes alone show about a key. The rules do not accept it, because it would hide every conflict. */
export type ChosenPast = Pick<KeyPast, "key" | "first" | "result" | "mayBeInterleaved" | "startOf">;

/** An event with the text by which its list sorts it. */
interface Item {
  readonly key: ByteString;
  readonly event: KeyEvent;
  readonly followsOwnWrite?: boolean;
}

export interface ChosenEvents {
  readonly chosenItems: Iterable<Item>;
}

export interface OthersEvents {
  readonly othersItems: Iterable<Item>;
}

/**
 * Yields each key with only its chosen changes, in ascending order.
 * @param unreadTo - The end of a gap in which the chosen work may have begun, or 0.
 */
export function chosenPastsOf({ chosenItems }: ChosenEvents, unreadTo: number): Iterable<ChosenPast> {
  return keyPastsOf(eventsIn(chosenItems, unreadTo));
}

/** Yields the same keys as {@link chosenPastsOf}, with the changes of others too. */
export function wholePastsOf(
  { chosenItems }: ChosenEvents,
  { othersItems }: OthersEvents,
  unreadTo: number,
): Iterable<KeyPast> {
  return keyPastsOf(eventsIn(mergeSorted([chosenItems, othersItems]), unreadTo));
}

function* eventsIn(items: Iterable<Item>, unreadTo: number): Generator<KeyEvent> {
  for (const { event, followsOwnWrite } of items) {
    const mayContinueUnreadWork = followsOwnWrite && (event.before?.modRevision ?? 0) <= unreadTo;
    yield mayContinueUnreadWork ? { ...event, isBeforeSelected: true } : event;
  }
}

export class ChosenEventsBuilder implements ChosenEvents {
  readonly chosenItems: List<Item>;

  constructor(lists: Lists) {
    this.chosenItems = lists.sortedList();
  }

  add(change: Change, marks: Pick<KeyEvent, "isContinuation" | "isBeforeSelected">): KeyEvent {
    const { before, after, stamp, beforeStamp, beforeStreak } = change;
    const owner = beforeStamp && {
      author: authorOf(beforeStamp),
      originTag: originTagOf(beforeStamp),
      isRoutine: isRoutine({ stamp: beforeStamp, streak: beforeStreak }),
    };
    const event = { ...eventOf(change, "chosen"), before, after, owner, ...marks };
    const followsOwnWrite = beforeStamp !== undefined && isSameWork(beforeStamp, stamp);
    this.chosenItems.push(
      { key: sortKeyOf(change), event, followsOwnWrite },
      (before?.value.length ?? 0) + (after?.value.length ?? 0),
    );
    return event;
  }
}

export class OthersEventsBuilder implements OthersEvents {
  readonly othersItems: List<Item>;

  constructor(lists: Lists) {
    this.othersItems = lists.sortedList();
  }

  add(change: Change, editsObject: boolean): KeyEvent {
    const kind = change.stamp.authorKind === "server" ? "expiry" : "other";
    const isPut = change.after !== undefined;
    const event = { ...eventOf(change, kind), isPut, ...(editsObject && { editsObject }) };
    this.othersItems.push({ key: sortKeyOf(change), event });
    return event;
  }
}

function eventOf(change: Change, kind: KeyEvent["kind"]): KeyEvent {
  const { key, revision, stamp } = change;
  return {
    key,
    revision,
    kind,
    author: authorOf(stamp),
    originTag: originTagOf(stamp),
    undoes: stamp.undoes,
    ...(isRoutine(change) && { isRoutine: true }),
  };
}

/** Without a note or an operation, only the time distinguishes a set from its author's earlier work. */
function isSameWork(earlier: JsonStamp, later: JsonStamp): boolean {
  if (originOf(earlier) !== originOf(later)) return false;
  return (
    (later.note ?? later.operation) !== undefined ||
    Date.parse(later.time ?? "") - Date.parse(earlier.time ?? "") <= PAUSE_MS_MAX
  );
}

/** Returns a text that sorts by key and then by revision. The zero bytes of the key are escaped, so that two can end it. */
function sortKeyOf({ key, revision }: Change): ByteString {
  return `${key.replaceAll("\0", "\0\x01")}\0\0${String(revision).padStart(16, "0")}` as ByteString;
}
