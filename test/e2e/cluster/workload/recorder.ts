/**
 * Collects the history that the checkers in `test/support/checkers` verify, and classifies the errors that
 * clients see.
 */

import { MetaStoreError } from "../../../../src/client/index.ts";
import type {
  LeaseHistory,
  ModelRequest,
  ModelResponse,
  Operation,
  SerializableRead,
  WatchHistory,
} from "../../../support/checkers/index.ts";
import { EventLog } from "../checks/event-log.ts";

/**
 * The outcome of an operation. "rejected" is a deterministic error from the state machine, and "notApplied"
 * is any other failure that certainly had no effect.
 */
export type OutcomeKind = "ok" | "rejected" | "unknown" | "notApplied";
export type OutcomeCounts = Record<OutcomeKind, number>;

/**
 * Codes of the errors that the state machine returns. They are the same on every member, so they are part of
 * the history.
 */
const stateMachineErrors = new Set([
  "leaseNotFound",
  "leaseExists",
  "compacted",
  "futureRevision",
  "keyNotFound",
  "leaseTtlTooLarge",
]);

/** Records the operations and observations of all clients of one run, with timestamps from one clock. */
export class Recorder {
  readonly operations: Operation[] = [];
  readonly serializableReads: SerializableRead[] = [];
  readonly watches: WatchHistory[] = [];
  readonly leases: LeaseHistory[] = [];
  readonly log = new EventLog();
  readonly counts = new Map<string, OutcomeCounts>();
  /** Number of occurrences of each error message. */
  readonly errors = new Map<string, number>();
  /** Messages of non-retryable errors. Any entry fails the run. */
  readonly nonRetryableErrors: string[] = [];
  #clients = 0;
  #serial = 0;
  #leases = 0;

  /**
   * Returns an unused client id. A client takes a new id after an operation with an unknown outcome, because
   * that operation may still take effect.
   */
  newClient(): number {
    this.#clients += 1;
    return this.#clients;
  }

  newValue(): string {
    this.#serial += 1;
    return `v${this.#serial}`;
  }

  newLease(): bigint {
    this.#leases += 1;
    return BigInt(7_000_000 + this.#leases);
  }

  get acknowledged(): number {
    return [...this.counts.values()].reduce((sum, counts) => sum + counts.ok, 0);
  }

  /** Returns the earliest time at which a write that was sent at or after `sinceMs` was acknowledged. */
  firstWriteAfter(sinceMs: number): number | undefined {
    const writes = this.operations.filter(
      ({ callMs, response }) => callMs >= sinceMs && response?.kind === "txn" && response.succeeded,
    );
    return writes.length === 0 ? undefined : Math.min(...writes.map(({ returnMs }) => returnMs));
  }

  count(kind: string, outcome: OutcomeKind): void {
    const counts = this.counts.get(kind) ?? { ok: 0, rejected: 0, unknown: 0, notApplied: 0 };
    counts[outcome] += 1;
    this.counts.set(kind, counts);
  }

  /**
   * Sends an operation and records its outcome. `response` is undefined if the outcome is "unknown" or
   * "notApplied".
   */
  async perform(
    kind: string,
    client: number,
    request: ModelRequest,
    send: () => Promise<ModelResponse>,
  ): Promise<{ outcome: OutcomeKind; response: ModelResponse | undefined }> {
    const callMs = performance.now();
    const record = (returnMs: number, response: ModelResponse | undefined): void => {
      this.operations.push({ client, callMs, returnMs, request, response });
    };
    try {
      const response = await send();
      record(performance.now(), response);
      this.count(kind, "ok");
      return { outcome: "ok", response };
    } catch (error) {
      const outcome = this.recordFailure(kind, error);
      if (outcome === "unknown") record(Number.POSITIVE_INFINITY, undefined);
      if (outcome !== "rejected") return { outcome, response: undefined };
      const response: ModelResponse = { kind: "rejected", error: (error as Error).message };
      record(performance.now(), response);
      return { outcome, response };
    }
  }

  /** Counts a failed call and returns its outcome. Rethrows any error that is not a `MetaStoreError`. */
  recordFailure(kind: string, error: unknown): OutcomeKind {
    if (!(error instanceof MetaStoreError)) throw error;
    const isRejection = error.etcdCode !== undefined && stateMachineErrors.has(error.etcdCode);
    const outcome = isRejection ? "rejected" : error.outcome === "unknown" ? "unknown" : "notApplied";
    this.count(kind, outcome);
    const text = errorText(error);
    this.errors.set(text, (this.errors.get(text) ?? 0) + 1);
    if (!isRejection && !isRetryable(error)) this.nonRetryableErrors.push(text);
    return outcome;
  }
}

/**
 * Returns the error's code and message with addresses and durations masked, so that equal errors are counted
 * together.
 */
function errorText(error: MetaStoreError): string {
  const text = error.message.replaceAll(/127\.0\.0\.1:\d+/g, "member").replaceAll(/\d+(\.\d+)?s/g, "Ns");
  return `${error.code}: ${text.split("\n")[0]}`;
}

/**
 * Messages of errors that count as retryable. A learner rejects requests until it is promoted, and a proposal
 * is dropped if there is no leader. etcd reports "context deadline exceeded" if it notices the client's
 * deadline before the client does.
 */
const retryableTexts = [
  /rpc not supported for learner/,
  /raft proposal dropped/,
  /context deadline exceeded/,
];
/**
 * Status codes that count as retryable. They occur if a member dies while it responds, and for lease
 * renewals, whose errors the client library treats as final.
 */
const retryableCodes = new Set(["CANCELLED", "DEADLINE_EXCEEDED", "UNAVAILABLE"]);

function isRetryable(error: MetaStoreError): boolean {
  if (error.retryable || retryableCodes.has(error.code)) return true;
  return retryableTexts.some((text) => text.test(error.message));
}
