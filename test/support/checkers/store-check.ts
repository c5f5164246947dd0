/**
 * The entry point for checking key-value histories. It combines the revision-order check with the general
 * linearizability search.
 */

import type { KeyValueSeen, ModelResponse, Operation, WatchHistory } from "./history.ts";
import { checkLinearizable, stepsMaxDefault, type TimedOperation } from "./linearizability.ts";
import { checkRejections } from "./rejections.ts";
import { Replay, type RevisionEvents } from "./replay.ts";
import { canDeleteOnly, checkRevisionOrder, describe, type RevisionOrder } from "./revision-order.ts";
import { checkOldReads, type SerializableRead } from "./serializable-check.ts";
import { type StoreRequest, storeModel } from "./store-model.ts";
import { applyEvents, applyRequest, emptyStore, isSameResponse, type StoreState } from "./store-state.ts";
import type { Violation } from "./violation.ts";

export interface StoreHistory {
  /** All operations. The store must have been empty before the first one. */
  readonly operations: readonly Operation[];
  readonly serializable?: readonly SerializableRead[];
  readonly watches?: readonly WatchHistory[];
  /**
   * Every revision from 2 on, as the members stored it. If absent, the log is inferred from the responses.
   */
  readonly log?: readonly RevisionEvents[] | undefined;
}

export interface StoreCheckOptions {
  /** Number of initial operations that the search also checks, as a cross-check of the revision order. */
  readonly searchedMax?: number;
  readonly stepsMax?: number;
  /** Maximum speed of a member's clock relative to the clients' clock. */
  readonly rateMax?: number;
}

export interface StoreVerdict {
  /**
   * "unknown" means that neither the revision order nor the search reached a verdict. It never counts as a
   * pass.
   */
  readonly kind: "linearizable" | "violation" | "unknown";
  readonly violations: readonly Violation[];
  readonly operationsChecked: number;
  readonly operationsSearched: number;
  /** The revision log used for the checks, or undefined if it could not be inferred. */
  readonly replay: Replay | undefined;
}

const SEARCHED_MAX = 400;

/**
 * Checks that a history is linearizable. Uses the order of revisions, and falls back to a search if that
 * order is ambiguous.
 */
export function checkStoreHistory(history: StoreHistory, options: StoreCheckOptions = {}): StoreVerdict {
  const { operations } = history;
  const log = history.log ?? logFromResponses(operations, history.watches ?? []);
  const violations: Violation[] = checkRejections(operations, options.rateMax);
  let order: RevisionOrder | undefined;
  let replay: Replay | undefined;
  if (log !== undefined) {
    replay = new Replay(log);
    order = checkRevisionOrder(operations, replay);
    if (order.isDetermined) violations.push(...order.violations);
    const { lastRevision } = replay;
    // An inferred log does not cover revisions that only a serializable read saw.
    const reads = (history.serializable ?? []).filter(
      ({ revision }) => history.log !== undefined || revision <= lastRevision,
    );
    violations.push(...checkOldReads(replay, reads, operations));
  }
  const isOrdered = order?.isDetermined === true;
  const searchedMax = isOrdered ? (options.searchedMax ?? SEARCHED_MAX) : Number.POSITIVE_INFINITY;
  // Skip the cross-check if a violation is already known, because the search would be exhaustive.
  const searched = isOrdered && violations.length > 0 ? [] : prepare(operations, order, searchedMax);
  const search = checkLinearizable(storeModel, searched, options.stepsMax ?? stepsMaxDefault);
  if (search.kind === "violation") {
    const stuck = search.stuckAt.map((prepared) => describe(prepared.operation)).slice(0, 5);
    const detail = `no valid order extends beyond ${search.order.length} operations; revision ${search.state.revision}, next: ${stuck.join(" ")}`;
    violations.push({ guarantee: "linearizability", detail });
  }
  const isKnown = isOrdered || search.kind !== "unknown";
  return {
    kind: violations.length > 0 ? "violation" : isKnown ? "linearizable" : "unknown",
    violations,
    operationsChecked: operations.length,
    operationsSearched: search.kind === "unknown" ? 0 : searched.length,
    replay,
  };
}

interface PreparedOperation extends TimedOperation<StoreRequest, ModelResponse> {
  readonly operation: Operation;
}

/**
 * Returns the first `countMax` operations by call time. Those still running when the next operation is called
 * are treated as having an unknown outcome.
 */
function prepare(
  operations: readonly Operation[],
  order: RevisionOrder | undefined,
  countMax: number,
): PreparedOperation[] {
  const resolved = order?.isDetermined === true ? order : undefined;
  const all = [...operations, ...expiriesOf(operations, resolved)].sort(
    (left, right) => left.callMs - right.callMs,
  );
  const untilMs = all[countMax]?.callMs ?? Number.POSITIVE_INFINITY;
  const prepared: PreparedOperation[] = [];
  for (const operation of all.slice(0, countMax)) {
    const { callMs, request } = operation;
    const isCut = operation.returnMs >= untilMs;
    const response = isCut ? undefined : operation.response;
    const pinnedRevision = pinOf(operation, response, resolved);
    if (response === undefined && cannotMatter(operation, pinnedRevision, resolved)) continue;
    const returnMs = response === undefined ? Number.POSITIVE_INFINITY : operation.returnMs;
    prepared.push({ callMs, returnMs, request: { request, pinnedRevision }, response, operation });
  }
  return prepared;
}

/** Returns the revision that an operation without a response is known to have created, if any. */
function pinOf(
  operation: Operation,
  response: ModelResponse | undefined,
  order: RevisionOrder | undefined,
): number | undefined {
  if (response !== undefined) return undefined;
  if (operation instanceof Expiry) return operation.revision;
  return order?.pinned.get(operation);
}

/**
 * Returns whether the search can ignore an operation without a response: a read, or a write that is known not
 * to have taken effect.
 */
function cannotMatter(
  operation: Operation,
  pinned: number | undefined,
  order: RevisionOrder | undefined,
): boolean {
  if (operation.request.kind === "range") return true;
  return (
    operation.request.kind === "txn" &&
    operation.response === undefined &&
    order !== undefined &&
    pinned === undefined
  );
}

/** A lease expiry, modelled as a revocation with an unknown outcome that no client issued. */
class Expiry implements Operation {
  readonly client = -1;
  readonly callMs: number;
  readonly returnMs = Number.POSITIVE_INFINITY;
  readonly request: { readonly kind: "leaseRevoke"; readonly lease: string };
  readonly response = undefined;
  readonly revision: number | undefined;

  constructor(lease: string, callMs: number, revision: number | undefined) {
    this.request = { kind: "leaseRevoke", lease };
    this.callMs = callMs;
    this.revision = revision;
  }
}

function expiriesOf(operations: readonly Operation[], order: RevisionOrder | undefined): Expiry[] {
  const known = new Map(order?.expiries.map(({ lease, revision }) => [lease, revision]));
  return operations.flatMap(({ request, response, callMs }) => {
    if (request.kind !== "leaseGrant" || response?.kind === "rejected") return [];
    // Early expiry is checked separately, in test/support/checkers/lease.ts.
    return [new Expiry(request.lease, callMs, known.get(request.lease))];
  });
}

/**
 * Infers the revision log from the responses. Returns undefined if some revision cannot be attributed with
 * certainty.
 */
export function logFromResponses(
  operations: readonly Operation[],
  watches: readonly WatchHistory[],
): RevisionEvents[] | undefined {
  const completed = new Map<number, Operation[]>();
  let last = 1;
  for (const operation of operations) {
    const { response } = operation;
    if (response === undefined || response.kind === "rejected") continue;
    completed.set(response.revision, [...(completed.get(response.revision) ?? []), operation]);
    last = Math.max(last, response.revision);
  }
  const seenAt = revisionsOfValues(operations, watches);
  const pending = new Map<number, Operation>();
  const pendingDeletes: Operation[] = [];
  for (const operation of operations) {
    if (operation.response !== undefined || operation.request.kind !== "txn") continue;
    if (canDeleteOnly(operation.request)) pendingDeletes.push(operation);
    for (const step of [...operation.request.success, ...operation.request.failure]) {
      const revision = step.kind === "put" ? seenAt.get(step.value) : undefined;
      if (revision !== undefined) pending.set(revision, operation);
    }
  }
  const log: RevisionEvents[] = [];
  let state: StoreState = { ...emptyStore, leases: undefined };
  for (let revision = 2; revision <= last; revision++) {
    const candidates = completed.get(revision) ?? [];
    const unknown = pending.get(revision);
    // A revoke returns the same response whether or not it deleted keys, so prefer other explanations.
    const isRevoke = (operation: Operation): number => Number(operation.request.kind === "leaseRevoke");
    const outcomes = (unknown === undefined ? candidates : [...candidates, unknown])
      .sort((left, right) => isRevoke(left) - isRevoke(right))
      .map((operation) => ({ ...operation, outcome: applyRequest(state, operation.request) }))
      .filter(({ outcome }) => outcome.events.length > 0)
      .filter(
        ({ outcome, response }) => response === undefined || isSameResponse(outcome.response, response),
      );
    const first = outcomes[0];
    if (first === undefined) return undefined;
    // A delete with an unknown outcome may have removed the lease's keys before the revoke.
    const isDoubtful =
      first.request.kind === "leaseRevoke" &&
      pendingDeletes.some(({ request }) => applyRequest(state, request).events.length > 0);
    if (isDoubtful) return undefined;
    const made = first.outcome.events;
    log.push({ revision, events: made });
    state = applyEvents(state, made);
  }
  return log;
}

function revisionsOfValues(
  operations: readonly Operation[],
  watches: readonly WatchHistory[],
): Map<string, number> {
  const revisions = new Map<string, number>();
  const note = (kvs: readonly KeyValueSeen[]): void => {
    for (const kv of kvs) revisions.set(kv.value, kv.modRevision);
  };
  for (const { response } of operations) {
    if (response?.kind === "range") note(response.kvs);
    if (response?.kind !== "txn") continue;
    for (const result of response.results) if (result.kind === "range") note(result.kvs);
  }
  for (const { responses } of watches) {
    for (const seen of responses) {
      if (seen.kind === "events") note(seen.events.flatMap(({ type, kv }) => (type === "put" ? [kv] : [])));
    }
  }
  return revisions;
}
