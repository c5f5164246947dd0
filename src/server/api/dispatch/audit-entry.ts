/** Collects what the audit log (--audit-log) records about a client request while the request runs. */

import type { TxnRequest, TxnResponse } from "../../../codec/index.ts";
import type { Clock } from "../../../lib/clock.ts";
import type { LogFields } from "../../../lib/logger.ts";
import { clip, describeOperations, describeRequest, type RequestDescription } from "./audit-fields.ts";

/** Receives the lines of the audit log. */
export interface AuditSink {
  write(fields: LogFields): void;
}

/**
 * The audit log record of one client request. It holds the decoded request that the handler receives, so that the
 * log shows exactly what was executed and for which user.
 */
export class AuditEntry {
  /** Name of the user for whom permissions were checked. Empty if the request was not authenticated. */
  user = "";
  /** The result fields that the audit log shows for a successful request, such as the revision of a write. */
  result: LogFields | undefined;
  readonly #method: string;
  readonly #peer: string;
  readonly #sink: AuditSink;
  readonly #clock: Clock;
  #startMs: number;
  #request: RequestDescription | undefined;
  /**
   * The transaction, if the request is one and is too long for a single audit log line. It is kept so that its
   * operations can be logged on additional lines if it is executed.
   */
  #longTxn: { readonly request: TxnRequest; isExecuted?: true; response?: TxnResponse } | undefined;

  constructor(method: string, peer: string, sink: AuditSink, clock: Clock) {
    this.#method = clip(method);
    this.#peer = peer;
    this.#sink = sink;
    this.#clock = clock;
    this.#startMs = clock.nowMs();
  }

  /**
   * Stores the decoded client request in the audit record, without its values and passwords. It replaces an
   * earlier description of the request.
   */
  setRequest(request: object): void {
    this.#request = describeRequest(request, this.#method.startsWith("/v3"));
    if (this.#request.isTruncated && "compare" in request) this.#longTxn = { request: request as TxnRequest };
  }

  /**
   * Marks the request as executed in its audit record. The operations of a transaction that is too long for one audit
   * log line are logged on additional lines only if it has this mark.
   */
  setExecuted(): void {
    if (this.#longTxn !== undefined) this.#longTxn.isExecuted = true;
  }

  /**
   * Waits for a request's Raft proposal to be applied and returns its response. Notes in the request's audit record
   * that it was executed, and its result, such as the new revision.
   */
  async track<T>(proposal: PromiseLike<T>): Promise<T> {
    this.setExecuted();
    const response = await proposal;
    const { header, succeeded, deleted } = response as Partial<TxnResponse & { deleted: number }>;
    this.result = { revision: header?.revision, succeeded, deleted };
    if (this.#longTxn !== undefined) this.#longTxn.response = response as TxnResponse;
    return response;
  }

  /** Writes a record for a stream that has started, because its end may be weeks away or be lost in a crash. */
  writeStart(): void {
    const { json: request } = this.#request ?? {};
    this.#sink.write({ msg: this.#method, user: clip(this.user), from: this.#peer, request, started: true });
  }

  /** Writes the audit record with its outcome, then resets it for the next request of the same stream. */
  finish(outcome: LogFields): void {
    const common = { msg: this.#method, user: clip(this.user), from: this.#peer };
    this.#sink.write({
      ...common,
      request: this.#request?.json,
      truncated: this.#request?.isTruncated || undefined,
      ...outcome,
      result: this.result,
      tookMs: this.#clock.nowMs() - this.#startMs,
    });
    if (this.#longTxn?.isExecuted) {
      for (const operations of describeOperations(this.#longTxn.request, this.#longTxn.response))
        this.#sink.write({ ...common, request: { operations } });
    }
    this.restart();
  }

  /**
   * Clears the audit record for the next request of the same stream, and starts measuring that request's
   * duration.
   */
  restart(): void {
    this.user = "";
    this.result = undefined;
    this.#request = undefined;
    this.#longTxn = undefined;
    this.#startMs = this.#clock.nowMs();
  }
}
