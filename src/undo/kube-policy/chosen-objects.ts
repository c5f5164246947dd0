/** Collects the chosen changes of Kubernetes' objects, and finds the state that each object should get. policy.ts then decides. */

import {
  type Change,
  coverOf,
  type HistoryStore,
  ignoringGaps,
  intersection,
  keySetOf,
  Missing,
  UNKNOWN_AUTHOR,
} from "../../history/index.ts";
import {
  containerKeysOf,
  type Decoder,
  keyOf,
  loadDecoder,
  locate,
  routineNameOf,
} from "../../kubernetes/index.ts";
import type { Span } from "../../lib/api/change-query.ts";
import { type ByteString, compare } from "../../lib/text/byte-string.ts";
import { followCascades, keysOfCluster } from "../change-sets/cascades/cascades.ts";
import {
  beginsDeletion,
  decodeChange,
  isLive,
  isMarked,
  isObjectChange,
  isSameContent,
  isSameObject,
  type ObjectChange,
  objectChanges,
  type State,
  stateOf,
  versionOf,
} from "../change-sets/cascades/object-state.ts";
import { findClusters } from "../change-sets/cascades/select-deletion.ts";
import type { Part, Parts } from "../change-sets/choice.ts";
import { hullOf } from "../change-sets/undone.ts";
import type { KeyStep } from "../key-rules/planner.ts";
import {
  nextReleaseKeyOf,
  readForegroundMarks,
  readLastUpdate,
  readPossiblyMarked,
  UNINSTALL_MS_MAX,
  type Unmarked,
  unknownVersionsOf,
  unmarkedVersionOf,
} from "./encrypted-marks.ts";
import type { Intent } from "./object-rules.ts";
import type { ObjectIntents } from "./object-steps.ts";
import { ambiguitiesOf, type Doubt } from "./readings.ts";
import { findRivalries, type Rivalry } from "./rivals.ts";

export interface IntentOptions {
  readonly overwrites?: boolean | undefined;
  /** If true, an encrypted object that was written just before its removal gets the version before that. */
  readonly prefersEarlierEncrypted?: boolean | undefined;
}

/** The last removal of each of some objects. */
export type Removals = ReadonlyMap<ByteString, Pick<Change, "revision" | "stamp">>;

/** The version to restore for each removal of an unreadable object. */
type UnmarkedVersions = ReadonlyMap<ObjectChange, Unmarked>;

/** The chosen objects once all their changes are known. None of these methods changes them. */
export type CollectedObjects = Pick<ChosenObjects, "has" | "isEdit" | "readIntents">;

export class ChosenObjects {
  readonly #store: HistoryStore;
  /** The chosen changes that have not been decoded yet. */
  readonly #added: Change[] = [];
  /** The chosen changes of each object, without those of its status alone. `#sort` orders them oldest first. */
  readonly #changes = new Map<ByteString, ObjectChange[]>();
  /** The last chosen removal of each object. */
  readonly #removals = new Map<ByteString, Pick<Change, "revision" | "stamp">>();
  readonly #possiblyMarked = new Map<ByteString, KeyStep>();
  #decoder: Decoder | undefined;

  constructor(store: HistoryStore) {
    this.#store = store;
  }

  /** The `kept` steps of the Secrets that a selection of deletions may have missed. */
  get possiblyMarked(): KeyStep[] {
    return [...this.#possiblyMarked.values()].filter(({ key }) => !this.#changes.has(key));
  }

  /** Takes any chosen change. Call {@link decode} after each page. */
  add(change: Change): void {
    if (isObjectChange(change) && routineNameOf(change.key) === undefined) this.#added.push(change);
  }

  /** Returns whether a key is an object with a chosen change. */
  has(key: ByteString): boolean {
    return this.#changes.has(key);
  }

  /**
   * Returns whether a change with its values edits more than the status of a chosen object. Without an author it may be an undo
   * that etcd has not recorded, and does not count.
   */
  isEdit(change: Change): boolean {
    if (this.#decoder === undefined || !change.stamp.authorKind || !this.#changes.has(change.key))
      return false;
    const { before, after } = decodeChange(this.#decoder, change);
    const areReadable = before?.object !== undefined && after?.object !== undefined;
    return areReadable && isLive(before) && isLive(after) && !isSameContent(before, after);
  }

  async decode(): Promise<void> {
    for (const added of this.#added.splice(0)) {
      this.#decoder ??= await loadDecoder();
      const change = decodeChange(this.#decoder, added);
      const changes = this.#changes.get(change.key) ?? [];
      if (!isSameContent(change.before, change.after)) changes.push(change);
      this.#changes.set(change.key, changes);
      const { key, revision, stamp, after } = change;
      if (after === undefined && revision > (this.#removals.get(key)?.revision ?? 0))
        this.#removals.set(key, { revision, stamp });
    }
  }

  /** Yields the marks that a selection of deletions lacks, and what the deletions of a period have taken along after its end. */
  async *impliedBy(part: Part, { onGap }: Missing): AsyncGenerator<Change, void> {
    if (part.kind === "entry" || part.kind === "operation" || part.kind === "deletion") return;
    await this.decode();
    const { query, point } = part;
    // The read of the part itself has reported the excluded prefixes.
    const missing = { onGap, onExcluded: () => undefined };
    const clusters = new Set([...this.#changes.keys()].flatMap((key) => locate(key)?.prefix ?? []));
    if (query.only) for (const prefix of await findClusters(this.#store, part)) clusters.add(prefix);
    const isRoot = (change: Change) => part.includes({ ...change, after: undefined });
    for (const prefix of clusters) {
      const keys = intersection(query.keys, keysOfCluster(prefix));
      const roots = { to: query.to, has: isRoot };
      if (!query.only && query.to === point.revision) continue;
      if (query.only) {
        const secrets = keySetOf({ prefixes: [keyOf({ prefix, resource: "secrets", name: "" })] });
        const search = { keys: intersection(keys, secrets), from: query.from, to: point.revision };
        for (const step of await readPossiblyMarked(this.#store, search, isRoot))
          this.#possiblyMarked.set(step.key, step);
      }
      for await (const change of followCascades(
        this.#store,
        { keys, from: query.from, to: point.revision },
        roots,
        missing,
      )) {
        const isImplied = change.revision > query.to || (isRoot(change) && !part.includes(change));
        const chosen = this.#changes.get(change.key);
        // An operator can create an object again while its owner is terminating. The user has chosen the earlier one.
        const isRival = chosen !== undefined && (change.before?.createRevision ?? 0) > query.to;
        if (isImplied && !isRival && !chosen?.some(({ revision }) => revision === change.revision))
          yield change;
      }
    }
  }

  /** Yields the marks of the removed objects whose deletions began before the chosen changes. */
  async *earlierMarks({ onGap }: Missing): AsyncGenerator<Change, void> {
    await this.#sort();
    const open = new Map<ByteString, number>();
    for (const [key, changes] of this.#changes) {
      const [first] = changes;
      const isRemoved = changes.some(({ after }) => after === undefined);
      if (
        first &&
        isRemoved &&
        isMarked(first.before) &&
        !isLive(first.after) &&
        first.location.resource !== "pods"
      )
        open.set(key, first.revision);
    }
    const to = [...open.values()].reduce((left, right) => Math.max(left, right), 0);
    const missing = new Missing();
    for await (const change of objectChanges(
      this.#store,
      { keys: coverOfKeys(open.keys()), from: 1, to, expectedCount: open.size },
      missing,
    )) {
      if (missing.gaps.length > 0) break;
      if (change.revision >= (open.get(change.key) ?? 0) || isMarked(change.before)) continue;
      yield { ...change, before: versionOf(change.before), after: versionOf(change.after) };
      open.delete(change.key);
      if (open.size === 0) return;
    }
    for (const gap of missing.gaps.slice(0, 1)) onGap(gap);
  }

  /** Ends the collection. */
  async finish(): Promise<CollectedObjects> {
    await this.#sort();
    return this;
  }

  /** @param othersRemovals - The removals that are not chosen. */
  async readIntents(parts: Parts, othersRemovals: Removals, options: IntentOptions): Promise<ObjectIntents> {
    const present = parts[0].point.revision;
    const unmarked = await this.#readUnmarked(options.prefersEarlierEncrypted === true, present);
    const rivalries = findRivalries(this.#changes, (change) => unmarked.get(change)?.wanted);
    return {
      isExplicit: parts.every((part) =>
        part.kind === "revisions" ? part.isSingle : part.idText !== undefined,
      ),
      possiblyMarked: this.possiblyMarked,
      intentOf: (step) =>
        this.#intentOf(step, rivalries.get(step.key), unmarked, othersRemovals, options.overwrites === true),
      ambiguitiesOf: (doubts) => (doubts.size === 0 ? [] : ambiguitiesOf(doubts, parts, this.#spanIn(parts))),
    };
  }

  /** Returns the span of the chosen changes, without those before and after the parts that these imply. */
  #spanIn(parts: Parts): Span {
    const selected = hullOf(parts.map(({ query }) => query));
    const changes = [...this.#changes.values()].flat();
    const { from, to } = hullOf(changes.map(({ revision }) => ({ from: revision, to: revision })));
    return { from: Math.max(from, selected.from), to: Math.min(to, selected.to) };
  }

  /** Reads what preceded the removals of unreadable objects. */
  async #readUnmarked(prefersEarlier: boolean, present: number): Promise<UnmarkedVersions> {
    const unmarked = new Map<ObjectChange, Unmarked>();
    const removals = [...this.#changes.values()]
      .flat()
      .filter(
        ({ before, after }) => !after && before && !before.object && !before.isErased && before.version > 1,
      )
      .sort((left, right) => left.revision - right.revision);
    const updates = await this.#updatesBefore(removals);
    const foregroundMarks = await readForegroundMarks(this.#store, [...updates.values()].flat(), present);
    for (const removal of removals) {
      const { key, location, revision, before } = removal;
      const next = nextReleaseKeyOf(key);
      const cascade = containerKeysOf(location)
        .map((container) =>
          this.#changes
            .get(container)
            ?.findLast((each) => each.revision < revision && (isLive(each.before) || isLive(each.after))),
        )
        .find((change) => change && beginsDeletion(change));
      const isSameKey = (update: ObjectChange) => update.before?.createRevision === before?.createRevision;
      if (before?.encryptionKey === undefined) {
        const unknown = unknownVersionsOf(removal, updates.get(key)?.filter(isSameKey) ?? []);
        // The updates that a cascade has brought into the choice are as doubtful as any.
        const isInCascade = (change: ObjectChange) =>
          cascade !== undefined && change.revision > cascade.revision && isSameKey(change);
        for (const change of [removal, ...(this.#changes.get(key)?.filter(isInCascade) ?? [])])
          unmarked.set(change, change === removal || unknown.versions ? unknown : { wanted: change.before });
        continue;
      }
      const known = updates.get(key) ?? (cascade || next ? [] : await readLastUpdate(this.#store, removal));
      const clues = {
        updates: known.filter(isSameKey),
        foregroundMarks,
        cascadeFrom: cascade?.revision,
        isLatestRelease:
          next !== undefined && !this.#changes.has(next) && !(await this.#store.get([next]))[0],
        prefersEarlier,
      };
      unmarked.set(removal, unmarkedVersionOf(removal, clues));
    }
    return unmarked;
  }

  /** Returns undefined for another program's key, and if only the status of an object has changed. */
  #intentOf(
    step: KeyStep,
    rivalry: Rivalry | undefined,
    unmarked: UnmarkedVersions,
    othersRemovals: Removals,
    overwrites: boolean,
  ): Intent | undefined {
    const [life, ...rivals] = rivalry?.lives ?? [];
    const changes = life ?? this.#changes.get(step.key) ?? [];
    const last = changes.at(-1);
    if (last === undefined || this.#decoder === undefined) return undefined;
    // As for any key, the undo goes back only to what others wrote between two chosen changes.
    const resumed = changes.findLast(
      (change, index) => index > 0 && !follows(changes[index - 1] as ObjectChange, change),
    );
    const first = changes[0] as ObjectChange;
    const start = overwrites ? first : (resumed ?? first);
    const current = stateOf(this.#decoder, step.current);
    const { versions, remark, isLoss, ...guess }: Unmarked = unmarked.get(start) ?? { wanted: start.before };
    // If the object exists with one of the doubtful versions, the user has chosen that one.
    const wanted = versions?.find(({ value }) => value === current?.value) ?? guess.wanted;
    const deletion = changes.findLast(
      (change) => wanted && change.before && beginsDeletion(change) && isSameObject(wanted, change.before),
    );
    const isRestored = deletion && !isLive(last.after) && isLive(current);
    return {
      wanted,
      remark,
      isLoss,
      doubt: isLive(current) ? undefined : doubtOf(rivalry, versions),
      rivals: rivals.flatMap(([{ before }]) => before ?? []),
      last: last.after ?? last.before,
      isDeletion: deletion !== undefined || !isLive(last.after),
      isOnlyDeletion: isRestored === true && deletion === start,
      deleted: deletion?.before,
      removal: this.#lastRemovalOf(step.key, othersRemovals),
      hasLaterChange: isLive(current) && !isSameContent(current, isRestored ? deletion.before : last.after),
      keptAuthors: this.#isPartial(first, wanted, unmarked)
        ? (step.keptAuthors ?? [UNKNOWN_AUTHOR])
        : undefined,
    };
  }

  #lastRemovalOf(key: ByteString, othersRemovals: Removals): Intent["removal"] {
    const chosen = this.#removals.get(key);
    const other = othersRemovals.get(key);
    return (other?.revision ?? 0) > (chosen?.revision ?? 0) ? other : chosen;
  }

  /** Returns whether a state leaves the first chosen change in effect. Any version of the same object takes back a deletion. */
  #isPartial(first: ObjectChange, wanted: State | undefined, unmarked: UnmarkedVersions): boolean {
    const original = unmarked.get(first)?.wanted ?? first.before;
    if (original && wanted && beginsDeletion(first)) return !isSameObject(original, wanted);
    return !isSameContent(original, wanted);
  }

  async #sort(): Promise<void> {
    await this.decode();
    for (const changes of this.#changes.values())
      changes.sort((left, right) => left.revision - right.revision);
  }

  /** Returns the recent updates of each key, newest first. The removals are ordered oldest first. */
  async #updatesBefore(removals: readonly ObjectChange[]): Promise<Map<ByteString, ObjectChange[]>> {
    const updates = new Map<ByteString, ObjectChange[]>();
    const time = removals[0]?.stamp.time;
    const from = (time && (await this.#store.revisionAt(Date.parse(time) - UNINSTALL_MS_MAX))) || 1;
    const query = {
      keys: coverOfKeys(removals.map(({ key }) => key)),
      from,
      to: removals.at(-1)?.revision ?? 0,
    };
    const onMissing = ignoringGaps(
      "an object without a known mark gets its last version, which deletes nothing",
    );
    for await (const change of objectChanges(this.#store, query, onMissing))
      if (change.before && change.after)
        updates.set(change.key, [...(updates.get(change.key) ?? []), change]);
    return updates;
  }
}

function doubtOf(rivalry: Rivalry | undefined, versions: Unmarked["versions"]): Doubt | undefined {
  if (rivalry?.readings !== undefined) return { kind: "rivals", readings: rivalry.readings };
  return versions && { kind: "versions", versions };
}

/** Returns whether only a controller or an undo can have written an object between two changes. */
function follows(earlier: ObjectChange, later: ObjectChange): boolean {
  if (earlier.after === undefined && later.before === undefined) return true;
  return (
    isSameContent(earlier.after ?? earlier.before, later.before) ||
    (isMarked(earlier.after) && isMarked(later.before))
  );
}

function coverOfKeys(keys: Iterable<ByteString>) {
  return coverOf([...new Set(keys)].sort(compare).map((key) => ({ key })));
}
