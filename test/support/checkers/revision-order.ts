/**
 * A fast linearizability check that uses revisions to order the operations, instead of searching for an
 * order.
 */

import type { EventSeen, ModelRequest, Operation, WriteOrRead } from "./history.ts";
import type { Replay } from "./replay.ts";
import { applyRequest, isSameEvents, isSameResponse, type StoreState } from "./store-state.ts";
import type { Violation } from "./violation.ts";

/** The result of checking operations against the revision log. */
export interface RevisionOrder {
  readonly violations: readonly Violation[];
  /** Operations with an unknown outcome that did take effect, with the revision that each created. */
  readonly pinned: ReadonlyMap<Operation, number>;
  /** Revisions that were created by a lease expiry instead of a client. */
  readonly expiries: readonly { readonly revision: number; readonly lease: string }[];
  /**
   * False if a revision had several possible explanations and the chosen one led to a violation. The caller
   * must then fall back to a search.
   */
  readonly isDetermined: boolean;
}

/**
 * Checks linearizability in O(n log n).
 *
 * Responses carry revisions and values are unique, so the revision log determines the only possible order.
 * Each operation is checked against its position in the log, and the positions are checked against real time.
 * Errors and lease existence are checked in test/support/checkers/rejections.ts.
 */
export function checkRevisionOrder(operations: readonly Operation[], replay: Replay): RevisionOrder {
  return new OrderCheck(operations, replay).run();
}

/**
 * An operation's position in the order. The write of revision r is at 2r, and a read at that revision is at
 * 2r + 1.
 */
interface Placed {
  readonly operation: Operation;
  readonly position: number;
}

/** The possible causes of a revision that no completed operation accounts for. */
interface Causes {
  /** Operations with an unknown outcome that fit the revision, most likely first. */
  readonly operations: readonly Operation[];
  /** A lease whose expiry would also explain the revision. */
  readonly lease: string | undefined;
  readonly isDoubtful: boolean;
}

class OrderCheck {
  readonly #operations: readonly Operation[];
  readonly #replay: Replay;
  readonly #violations: Violation[] = [];
  readonly #placed: Placed[] = [];
  readonly #claims = new Map<number, Operation>();
  readonly #pinned = new Map<Operation, number>();
  readonly #expiries: { revision: number; lease: string }[] = [];
  /** Operations whose position is uncertain, because another operation could have created their revision. */
  readonly #doubtful = new Set<Operation>();
  /** Number of violations that hold under every explanation of the revisions. */
  #firmCount = 0;

  constructor(operations: readonly Operation[], replay: Replay) {
    this.#operations = operations;
    this.#replay = replay;
  }

  run(): RevisionOrder {
    for (const { guarantee, detail } of this.#replay.problems) this.#violate(guarantee, detail);
    if (this.#violations.length === 0) {
      this.#placeCompleted();
      this.#explainRest();
      this.#compareWithTime();
    }
    return {
      violations: this.#violations,
      pinned: this.#pinned,
      expiries: this.#expiries,
      isDetermined: this.#firmCount > 0 || this.#violations.length === 0,
    };
  }

  #placeCompleted(): void {
    const completed = new Map<number, Operation[]>();
    for (const operation of this.#operations) {
      const { response } = operation;
      if (response === undefined || response.kind === "rejected") continue;
      const group = completed.get(response.revision) ?? [];
      group.push(operation);
      completed.set(response.revision, group);
    }
    const seenBefore = highestBefore(
      [...completed].flatMap(([revision, group]) =>
        group.map(({ returnMs }) => [returnMs, revision] as const),
      ),
    );
    for (const revision of [...completed.keys()].sort((left, right) => left - right)) {
      if (revision > this.#replay.lastRevision || revision < 1) {
        const operation = describe(completed.get(revision)![0]!);
        this.#violate("lost write", `${operation} returned revision ${revision}, which is not in the log`);
        continue;
      }
      const before = revision > 1 ? this.#replay.stateAt(revision - 1) : undefined;
      const made = this.#replay.eventsAt(revision);
      const readers: Operation[] = [];
      // A revoke returns the same response whether or not it deleted keys. Consider it last, and never credit
      // it with a revision seen before its call.
      for (const operation of completed.get(revision)!.sort((a, b) => isRevoke(a) - isRevoke(b))) {
        const isTaken = this.#claims.has(revision) || seenBefore(operation.callMs) >= revision;
        if (isRevoke(operation) && isTaken) readers.push(operation);
        else if (before !== undefined && makes(before, operation, made)) this.#claim(revision, operation);
        else readers.push(operation);
      }
      const after = this.#replay.stateAt(revision);
      for (const operation of readers) this.#placeReader(after, operation);
    }
  }

  #claim(revision: number, operation: Operation): void {
    const other = this.#claims.get(revision);
    if (other !== undefined) {
      this.#violate(
        "one write per revision",
        `${describe(operation)} and ${describe(other)} are both at ${revision}`,
      );
    }
    this.#claims.set(revision, operation);
    this.#placed.push({ operation, position: 2 * revision });
  }

  #placeReader(state: StoreState, operation: Operation): void {
    const { request, response } = operation;
    const isOld = request.kind === "range" && request.revision > 0;
    if (!isOld && request.kind !== "compaction") {
      const outcome = applyRequest(state, request);
      if (outcome.events.length > 0 || !isSameResponse(outcome.response, response!)) {
        const expected = JSON.stringify(outcome.response);
        const detail = `${describe(operation)}, but the expected response at revision ${state.revision} is ${expected}`;
        this.#violate("correct responses", detail);
        return;
      }
    }
    this.#placed.push({ operation, position: 2 * state.revision + 1 });
  }

  /** Attributes each remaining revision to an operation with an unknown outcome or to a lease expiry. */
  #explainRest(): void {
    const pending = this.#operations.filter((operation) => operation.response === undefined);
    const byValue = new Map<string, Operation>();
    const deletes: Operation[] = [];
    for (const operation of pending) {
      const values = valuesOf(operation.request);
      for (const value of values) byValue.set(value, operation);
      if (values.length === 0 || canDeleteOnly(operation.request)) deletes.push(operation);
    }
    const earliest = this.#earliestPositions();
    const granted = new Set<string>();
    for (const { request } of this.#operations) if (request.kind === "leaseGrant") granted.add(request.lease);
    const causes = new Map<number, Causes>();
    for (let revision = 2; revision <= this.#replay.lastRevision; revision++) {
      const claim = this.#claims.get(revision);
      if (claim !== undefined && claim.request.kind !== "leaseRevoke") continue;
      const events = this.#replay.eventsAt(revision);
      const before = this.#replay.stateAt(revision - 1);
      if (claim !== undefined) {
        if (deletes.some((operation) => makes(before, operation, events))) this.#doubtful.add(claim);
        continue;
      }
      const written = events.find((event) => event.type === "put");
      const candidates = written === undefined ? deletes : [byValue.get(written.kv.value)];
      const fitting = candidates.filter(
        (operation): operation is Operation => operation !== undefined && makes(before, operation, events),
      );
      const lease = expiredLease(before, events);
      causes.set(revision, {
        // Prefer other operations, because a revoke may have run at any time without deleting keys.
        operations: fitting
          .filter(({ callMs }) => earliest(callMs) < 2 * revision)
          .sort((left, right) => isRevoke(left) - isRevoke(right)),
        lease: lease !== undefined && granted.has(lease) ? lease : undefined,
        isDoubtful: fitting.length > 1,
      });
      if (this.#pin(revision, causes, new Set())) continue;
      const detail = `revision ${revision} (${describeEvents(events)}) was made by no operation`;
      const isFirm = written !== undefined || fitting.length === 0;
      this.#violate(
        "no phantom values",
        isFirm ? detail : `${detail} that is not already assigned to another revision`,
        isFirm,
      );
    }
    for (const [operation, revision] of this.#pinned) {
      if (causes.get(revision)?.isDoubtful === true) this.#doubtful.add(operation);
      this.#placed.push({ operation, position: 2 * revision });
    }
  }

  /**
   * Assigns a cause to a revision. If all candidates are assigned to other revisions, tries to reassign one
   * of those revisions (Kuhn's bipartite matching). `tried` holds the revisions already visited.
   */
  #pin(revision: number, causes: ReadonlyMap<number, Causes>, tried: Set<number>): boolean {
    tried.add(revision);
    const { operations, lease } = causes.get(revision) as Causes;
    const free = operations.find((operation) => !this.#pinned.has(operation));
    if (free !== undefined) {
      this.#pinned.set(free, revision);
      return true;
    }
    if (lease !== undefined) {
      this.#expiries.push({ revision, lease });
      return true;
    }
    for (const operation of operations) {
      const other = this.#pinned.get(operation) as number;
      if (tried.has(other) || !this.#pin(other, causes, tried)) continue;
      this.#pinned.set(operation, revision);
      return true;
    }
    return false;
  }

  /**
   * Returns a function that gives the earliest possible position of an operation from its call time. That is
   * the highest position among the operations that had returned by then.
   */
  #earliestPositions(): (callMs: number) => number {
    return highestBefore(this.#placed.map(({ operation, position }) => [operation.returnMs, position]));
  }

  /**
   * Checks the positions against real time. Operations with a certain position go first, because a violation
   * among them needs no search.
   */
  #compareWithTime(): void {
    const sure = this.#placed.filter(({ operation }) => !this.#doubtful.has(operation));
    if (this.#violateOutOfTime(sure, true) === 0) this.#violateOutOfTime(this.#placed, false);
  }

  /**
   * Reports each operation that is positioned before one that had returned before its call. Returns the
   * number of such operations.
   */
  #violateOutOfTime(placed: readonly Placed[], isFirm: boolean): number {
    const byCall = [...placed].sort((left, right) => left.operation.callMs - right.operation.callMs);
    const byReturn = [...placed].sort((left, right) => left.operation.returnMs - right.operation.returnMs);
    let count = 0;
    let next = 0;
    let latest: Placed | undefined;
    for (const { operation, position } of byCall) {
      for (; next < byReturn.length && byReturn[next]!.operation.returnMs < operation.callMs; next++) {
        if (latest === undefined || byReturn[next]!.position > latest.position) latest = byReturn[next];
      }
      if (latest === undefined || latest.position <= position) continue;
      const detail = `${describe(operation)} comes before ${describe(latest.operation)}, which had returned by then`;
      this.#violate("real time", detail, isFirm);
      count++;
    }
    return count;
  }

  #violate(guarantee: string, detail: string, isFirm = true): void {
    if (isFirm) this.#firmCount++;
    this.#violations.push({ guarantee, detail });
  }
}

const isRevoke = ({ request }: Operation): number => Number(request.kind === "leaseRevoke");

/**
 * Returns whether the operation, applied to `before`, produces exactly these events and the response that its
 * client saw, if any.
 */
function makes(before: StoreState, { request, response }: Operation, events: readonly EventSeen[]): boolean {
  if (request.kind !== "txn" && request.kind !== "leaseRevoke") return false;
  const outcome = applyRequest(before, request);
  if (outcome.events.length === 0 || !isSameEvents(outcome.events, events)) return false;
  return response === undefined || isSameResponse(outcome.response, response);
}

function branches(request: ModelRequest): readonly (readonly WriteOrRead[])[] {
  return request.kind === "txn" ? [request.success, request.failure] : [];
}

function valuesOf(request: ModelRequest): string[] {
  return branches(request)
    .flat()
    .flatMap((operation) => (operation.kind === "put" ? [operation.value] : []));
}

export function canDeleteOnly(request: ModelRequest): boolean {
  return branches(request).some(
    (branch) => branch.some(({ kind }) => kind === "delete") && !branch.some(({ kind }) => kind === "put"),
  );
}

/** Returns the lease whose expiry explains the events, which must delete all of its keys and nothing else. */
function expiredLease(before: StoreState, events: readonly EventSeen[]): string | undefined {
  const first = events[0] === undefined ? undefined : before.keys.get(events[0].kv.key);
  if (first === undefined || first.lease === "") return undefined;
  const outcome = applyRequest(before, { kind: "leaseRevoke", lease: first.lease });
  return isSameEvents(outcome.events, events) ? first.lease : undefined;
}

/**
 * Takes timestamped values, and returns a function that gives the highest value before a given time, or 0 if
 * there is none.
 */
function highestBefore(numbers: readonly (readonly [atMs: number, value: number])[]): (ms: number) => number {
  const ascending = numbers
    .filter(([atMs]) => atMs !== Number.POSITIVE_INFINITY)
    .sort(([left], [right]) => left - right);
  const times = ascending.map(([atMs]) => atMs);
  const highest: number[] = [];
  for (const [, value] of ascending) highest.push(Math.max(value, highest.at(-1) ?? 0));
  return (ms) => highest[lowerBound(times, ms) - 1] ?? 0;
}

/** Returns how many of the ascending `values` are below `bound`. */
export function lowerBound(values: readonly number[], bound: number): number {
  let low = 0;
  let high = values.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (values[middle]! < bound) low = middle + 1;
    else high = middle;
  }
  return low;
}

export function describe({ client, callMs, returnMs, request, response }: Operation): string {
  const outcome = response === undefined ? "unknown" : JSON.stringify(response);
  return `[client ${client}, ${callMs} to ${returnMs} ms: ${JSON.stringify(request)} -> ${outcome}]`;
}

function describeEvents(events: readonly EventSeen[]): string {
  return events.map(({ type, kv }) => `${type} ${kv.key}${type === "put" ? `=${kv.value}` : ""}`).join(", ");
}
