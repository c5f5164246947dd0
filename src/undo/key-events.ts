/** Collects the changes that a plan depends on in any order, and yields them as the past of each key. */

import { authorOf, type Change, isRoutine } from "../history/index.ts";
import type { JsonStamp } from "../lib/api/stamp.ts";
import type { ByteString } from "../lib/text/byte-string.ts";
import { originOf, PAUSE_MS_MAX } from "./change-sets/change-set.ts";
import { originTagOf } from "./change-sets/undone.ts";
import { type KeyEvent, type KeyPast, keyPastsOf } from "./key-rules/key-past.ts";
import type { List, Lists } from "./plan/lists.ts";

export class KeyEvents {
  readonly #events: List<{
    readonly key: ByteString;
    readonly event: KeyEvent;
    readonly followsOwnWrite?: boolean;
  }>;

  constructor(lists: Lists) {
    this.#events = lists.sortedList();
  }

  addChosen(change: Change, marks: Pick<KeyEvent, "isContinuation" | "isBeforeSelected">): KeyEvent {
    const { before, after, stamp, beforeStamp, beforeStreak } = change;
    const owner = beforeStamp && {
      author: authorOf(beforeStamp),
      originTag: originTagOf(beforeStamp),
      isRoutine: isRoutine({ stamp: beforeStamp, streak: beforeStreak }),
    };
    const event = { ...eventOf(change, "chosen"), before, after, owner, ...marks };
    const followsOwnWrite = beforeStamp !== undefined && isSameWork(beforeStamp, stamp);
    this.#events.push(
      { key: sortKeyOf(change), event, followsOwnWrite },
      (before?.value.length ?? 0) + (after?.value.length ?? 0),
    );
    return event;
  }

  addOther(change: Change, editsObject: boolean): KeyEvent {
    const kind = change.stamp.authorKind === "server" ? "expiry" : "other";
    const isPut = change.after !== undefined;
    const event = { ...eventOf(change, kind), isPut, ...(editsObject && { editsObject }) };
    this.#events.push({ key: sortKeyOf(change), event });
    return event;
  }

  /**
   * Yields the keys in ascending order.
   * @param unreadTo - The end of a gap in which the chosen work may have begun, or 0.
   */
  pasts(unreadTo: number): Generator<KeyPast> {
    return keyPastsOf(this.#sorted(unreadTo));
  }

  *#sorted(unreadTo: number): Generator<KeyEvent> {
    for (const { event, followsOwnWrite } of this.#events)
      yield followsOwnWrite && (event.before?.modRevision ?? 0) <= unreadTo
        ? { ...event, isBeforeSelected: true }
        : event;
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
