/** Compares what the clients have reported and observed with the history of the store. */

export const accounts = ["a", "b", "c", "d"].map((name) => `data/accounts/${name}`);
export const TOTAL_BALANCE = 400;
export const seatPrefix = "data/seats/";
/** Transactions add a seat only if they have counted fewer than this. */
export const SEATS_MAX = 2;
/** The keys under this prefix get the unique id of each write whose outcome is checked. */
export const receiptPrefix = "receipts/";

/** A put, or a deletion if `value` is undefined. */
export interface Change {
  readonly revision: number;
  readonly key: string;
  readonly value: string | undefined;
}

export type State = ReadonlyMap<string, string>;

export interface ReportedWrite {
  readonly id: string;
  readonly outcome: "applied" | "not-applied" | "unknown";
}

/** The events that one watcher of `data/` has delivered. */
export interface WatchRecord {
  readonly observer: string;
  readonly startRevision: number;
  readonly changes: Change[];
}

/** The content of `data/` that a mirror or `follow()` has attributed to a revision. */
export interface Snapshot {
  readonly observer: string;
  readonly revision: number;
  readonly state: State;
}

/** A key that a session has unregistered, and the revision of a read that began afterwards. */
export interface Unregistration {
  readonly key: string;
  readonly revision: number;
}

export interface Records {
  /** Every change of the store, in order. */
  readonly history: Change[];
  readonly writes: ReportedWrite[];
  readonly watches: WatchRecord[];
  /** The changes that each `follow()` has delivered. */
  readonly follows: Omit<WatchRecord, "startRevision">[];
  readonly snapshots: Snapshot[];
  readonly unregistrations: Unregistration[];
}

export function findViolations(records: Records): string[] {
  return [
    findHistoryGaps,
    findMisreportedWrites,
    findBrokenInvariants,
    findWatchErrors,
    findFollowErrors,
    findFalseSnapshots,
    findReturnedKeys,
  ].flatMap((check) => check(records));
}

export function applyChange(state: Map<string, string>, { key, value }: Change): void {
  if (value === undefined) state.delete(key);
  else state.set(key, value);
}

export function totalBalance(state: State): number {
  return accounts.reduce((sum, key) => sum + Number(state.get(key)), 0);
}

const isData = ({ key }: Change): boolean => key.startsWith("data/");
const describeState = (state: State): string => JSON.stringify([...state].sort());
const describeChange = (change: Change | undefined): string =>
  change === undefined
    ? "nothing"
    : `${change.key}=${change.value ?? "(deleted)"} at revision ${change.revision}`;

/** Yields each revision with the content of `data/` at that revision. The map is reused. */
function* replay(history: readonly Change[]): Generator<[revision: number, state: State]> {
  const state = new Map<string, string>();
  for (const [index, change] of history.entries()) {
    if (isData(change)) applyChange(state, change);
    if (history[index + 1]?.revision !== change.revision) yield [change.revision, state];
  }
}

/** Every revision after the first has a change, so the other checks can rely on a history without gaps. */
function findHistoryGaps({ history }: Records): string[] {
  const revisions = [1, ...Array.from(replay(history), ([revision]) => revision)];
  return revisions.flatMap((revision, index) =>
    index === 0 || revision === revisions[index - 1]! + 1
      ? []
      : [`history: revision ${revision} follows revision ${revisions[index - 1]}`],
  );
}

function findMisreportedWrites({ history, writes }: Records): string[] {
  const counts = new Map<string | undefined, number>();
  for (const { key, value } of history)
    if (key.startsWith(receiptPrefix)) counts.set(value, (counts.get(value) ?? 0) + 1);
  const allowedCounts = { applied: [1], "not-applied": [0], unknown: [0, 1] };
  return writes
    .filter(({ id, outcome }) => !allowedCounts[outcome].includes(counts.get(id) ?? 0))
    .map(
      ({ id, outcome }) =>
        `write: ${id} was reported as ${outcome}, and applied ${counts.get(id) ?? 0} times`,
    );
}

/** Reports only the first broken revision, because the later ones inherit its error. */
function findBrokenInvariants({ history }: Records): string[] {
  const violations = new Map<"balance" | "seats", string>();
  for (const [revision, state] of replay(history)) {
    const total = totalBalance(state);
    if (total !== TOTAL_BALANCE && !violations.has("balance"))
      violations.set("balance", `atomic: the total balance is ${total} at revision ${revision}`);
    const seats = [...state.keys()].filter((key) => key.startsWith(seatPrefix)).length;
    if (seats > SEATS_MAX && !violations.has("seats"))
      violations.set("seats", `atomic: a phantom has led to ${seats} seats at revision ${revision}`);
  }
  return [...violations.values()];
}

/** A watcher must deliver the history from its start, and may stop only at the end of a revision. */
function findWatchErrors({ history, watches }: Records): string[] {
  return watches.flatMap(({ observer, startRevision, changes }) => {
    const lastRevision = changes.at(-1)?.revision ?? 0;
    const expected = history.filter(
      (change) => isData(change) && change.revision >= startRevision && change.revision <= lastRevision,
    );
    for (let index = 0; index < Math.max(changes.length, expected.length); index++) {
      const [delivered, due] = [describeChange(changes[index]), describeChange(expected[index])];
      if (delivered !== due) return [`watch: ${observer} delivered ${delivered} instead of ${due}`];
    }
    return [];
  });
}

/** `follow()` may skip versions, but each put must be real and newer than the previous change of its key. */
function findFollowErrors({ history, follows }: Records): string[] {
  const real = new Set(history.map(describeChange));
  return follows.flatMap(({ observer, changes }) => {
    const revisions = new Map<string, number>();
    return changes.flatMap((change) => {
      const isNewer = change.revision > (revisions.get(change.key) ?? 0);
      revisions.set(change.key, change.revision);
      const text = describeChange(change);
      if (!isNewer) return [`follow: ${observer} delivered ${text} twice or out of order`];
      return change.value === undefined || real.has(text) ? [] : [`follow: ${observer} invented ${text}`];
    });
  });
}

function findFalseSnapshots({ history, snapshots }: Records): string[] {
  const states = new Map<number, string>();
  for (const [revision, state] of replay(history)) states.set(revision, describeState(state));
  return snapshots
    .filter(({ revision, state }) => describeState(state) !== states.get(revision))
    .map(
      ({ observer, revision, state }) =>
        `snapshot: ${observer} had ${describeState(state)} at revision ${revision}, but the store had ${states.get(revision)}`,
    );
}

function findReturnedKeys({ history, unregistrations }: Records): string[] {
  const lastChanges = new Map(history.map((change) => [change.key, change]));
  return unregistrations.flatMap(({ key, revision }) => {
    const last = lastChanges.get(key);
    return last !== undefined && (last.value !== undefined || last.revision > revision)
      ? [`session: ${key} existed at or after revision ${revision}, although it had been unregistered`]
      : [];
  });
}
