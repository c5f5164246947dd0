/**
 * Follows one key from its first chosen change to the present. It finds the state to restore, the state that the mistake left
 * behind, and the changes of others that are still in effect.
 */

import { type Change, hasLease, isSameState, UNKNOWN_AUTHOR, type Version } from "../../history/index.ts";
import type { Span } from "../../lib/api/change-query.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import { covers, parseUndone, type Undone, undoneBefore } from "../change-sets/undone.ts";

/** A change that the planner has to know about. Only a chosen one has its versions. */
export interface KeyEvent
  extends Pick<Change, "key" | "revision">,
    Partial<Pick<Change, "before" | "after">> {
  /** An `expiry` is a deletion by the cluster at the end of a lease. */
  readonly kind: "chosen" | "other" | "expiry";
  readonly author: string | undefined;
  /** From `originTagOf`. */
  readonly originTag: string;
  /** True if the change is known to be an edit of more than the status of a Kubernetes object. */
  readonly editsObject?: boolean | undefined;
  /** True if a change that is not chosen leaves the key in existence. */
  readonly isPut?: boolean | undefined;
  /** True if the change is a routine write of a busy key. */
  readonly isRoutine?: boolean | undefined;
  /** Who wrote `before`, and whether that was a routine write. */
  readonly owner?: Pick<KeyEvent, "author" | "originTag" | "isRoutine"> | undefined;
  /** What the change took back, if it is an undo. */
  readonly undoes?: string | undefined;
  /** True if all changes since the preceding event are chosen too, and were only not read. */
  readonly isContinuation?: boolean;
  /** True if the change that wrote `before` belongs to the same work. */
  readonly isBeforeSelected?: boolean;
}

/** What the changes of others amount to, as far as they have not been undone. */
interface Effect {
  readonly authors: readonly string[];
  readonly first?: KeyEvent | undefined;
  readonly editsObject?: boolean | undefined;
}

const noEffect: Effect = { authors: [] };

export class KeyPast {
  readonly key: ByteString;
  readonly first: KeyEvent;
  /** The state after the last chosen change. */
  result: Version | undefined;
  chosenCount = 0;
  /** The others that changed the key's state between two chosen changes. */
  readonly keptAuthors = new Set<string>();
  /** The others that wrote the key between two chosen changes after that, and left its state as it was. */
  readonly passedAuthors = new Set<string>();
  /** False if the revisions show that no other client has written the key between the chosen changes. */
  mayBeInterleaved = false;
  /** The chosen change that followed the last change of `keptAuthors`, or else the first. */
  #resumed: KeyEvent;
  #last: KeyEvent;
  readonly #undos: string[] = [];
  /** The revision of each author's last chosen change. */
  readonly #authors = new Map<string, number>();
  /** The changes since the last chosen one, each with what was in effect after it. */
  #others: { readonly event: KeyEvent; readonly effect: Effect }[] = [];

  constructor(first: KeyEvent) {
    this.key = first.key;
    this.first = first;
    this.#resumed = first;
    this.#last = first;
    this.add(first);
  }

  /** Returns the change whose previous state is restored. Unless the user overwrites, that keeps what others wrote in between. */
  startOf(overwrites: boolean): KeyEvent {
    return overwrites ? this.first : this.#resumed;
  }

  /** Returns the authors of the chosen changes that are taken back. */
  authorsOf(overwrites: boolean): string[] {
    const { revision } = this.startOf(overwrites);
    return [...this.#authors].filter(([, last]) => last >= revision).map(([author]) => author);
  }

  /**
   * Returns whether a state is the one that the chosen changes left, and not the result of someone's later decision. etcd records
   * neither authors nor undos, so a later change there may have been undone, and only the state counts.
   */
  isUnchangedAt(state: Version | undefined): boolean {
    return isSameState(state, this.result) && this.#effect.first?.author === undefined;
  }

  /** Returns whether another client has changed the key since a state was read. The changes are read after the keys. */
  isOutdated(state: Version | undefined): boolean {
    const last = this.#others.at(-1)?.event;
    return state === undefined ? last?.isPut === true : (last?.revision ?? 0) > state.modRevision;
  }

  /** True if a later edit of the key's object is still in effect, whatever content it has led to. */
  get hasLaterObjectEdit(): boolean {
    return this.#effect.editsObject === true;
  }

  /**
   * Returns whether the key is a heartbeat or a registration, and the author that kept it up has written it again.
   * @param wasBusy - True if the key is known to have been busy, although its events do not show that.
   */
  isRewrittenByOwner(wasBusy: boolean): boolean {
    const { before, owner, undoes } = this.first;
    const last = this.#others.at(-1)?.event;
    // What an undo has replaced is a mistake, whose author need not be the key's owner.
    if (undoes !== undefined && last?.isRoutine) return true;
    if (before === undefined || last === undefined || last.author !== owner?.author) return false;
    return hasLease(before) || wasBusy || owner?.isRoutine === true || last.isRoutine === true;
  }

  /** Returns the authors of the changes that have led from the last chosen change to a state, and that were not undone. */
  laterAuthorsAt(state: Version | undefined): readonly string[] {
    if (this.#effect.authors.length > 0 || isSameState(state, this.result)) return this.#effect.authors;
    return [this.#others.at(-1)?.event.author ?? UNKNOWN_AUTHOR];
  }

  /** Returns the first of the later changes if they, and not an undo, have led back to the state before the chosen ones. */
  reversalAt(state: Version | undefined): KeyEvent | undefined {
    const { first } = this.#effect;
    const isReversed = isSameState(state, this.first.before) && !isSameState(state, this.result);
    return isReversed && !hasLease(this.result) && first?.undoes === undefined ? first : undefined;
  }

  /** Returns what an undo of this key took back, if the period that begins at a revision lacks some of that. */
  redoneFrom(revision: number): Span | undefined {
    const own = undoneBefore(this.first.undoes, this.first.revision);
    return own ?? this.#undos.map((undoes) => undoneBefore(undoes, revision)).find(Boolean);
  }

  add(event: KeyEvent): void {
    if (event.undoes !== undefined) this.#undos.push(event.undoes);
    if (event.kind === "chosen") this.#addChosen(event);
    // The expiry follows from the lease that a chosen change attached.
    else if (event.kind === "expiry" && hasLease(this.result) && this.#effect.authors.length === 0)
      this.result = undefined;
    else if (event.revision > this.#last.revision)
      this.#others.push({ event, effect: this.#effectAfter(event) });
  }

  get #effect(): Effect {
    return this.#others.at(-1)?.effect ?? noEffect;
  }

  #addChosen(event: KeyEvent): void {
    const { before, revision, isContinuation, author } = event;
    // One transaction can change a key twice.
    if (revision !== this.#last.revision && !isContinuation) {
      this.mayBeInterleaved ||= before?.modRevision !== this.#last.revision;
      for (const other of this.laterAuthorsAt(before)) this.passedAuthors.add(other);
      if (!this.isUnchangedAt(before)) {
        for (const other of this.passedAuthors) this.keptAuthors.add(other);
        this.passedAuthors.clear();
        this.#resumed = event;
      }
    }
    if (author !== undefined) this.#authors.set(author, revision);
    this.chosenCount++;
    this.result = event.after;
    this.#last = event;
    this.#others = [];
  }

  /** An undo of later changes is no change of its own. It brings back what was in effect before them. */
  #effectAfter(other: KeyEvent): Effect {
    const { undoes, author = UNKNOWN_AUTHOR } = other;
    const undone = undoes === undefined ? undefined : parseUndone(undoes);
    if (undone !== undefined && !covers(undone, this.#last) && !this.#wouldRevive(undone)) {
      const index = this.#others.findIndex(({ event }) => covers(undone, event));
      if (index >= 0) return this.#others[index - 1]?.effect ?? noEffect;
    }
    const { authors, first = other } = this.#effect;
    const editsObject = this.#effect.editsObject || other.editsObject;
    return { authors: authors.includes(author) ? authors : [...authors, author], first, editsObject };
  }

  /** Returns whether an undo has taken back the change that wrote the state to restore. */
  #wouldRevive(undone: Undone): boolean {
    const { before, owner } = this.#resumed;
    if (before === undefined || owner === undefined) return false;
    return covers(undone, { revision: before.modRevision, originTag: owner.originTag });
  }
}

/**
 * Yields the past of each key that has a chosen change.
 * @param events - Ordered by key, and then by revision.
 */
export function* keyPastsOf(events: Iterable<KeyEvent>): Generator<KeyPast> {
  let past: KeyPast | undefined;
  for (const event of events) {
    if (event.key === past?.key) past.add(event);
    else if (event.kind === "chosen") {
      if (past !== undefined) yield past;
      past = new KeyPast(event);
    }
  }
  if (past !== undefined) yield past;
}
