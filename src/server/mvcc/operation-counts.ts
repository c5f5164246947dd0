/**
 * The key-value store's counters of reads, writes and transactions, which the server exports as Prometheus
 * metrics.
 */

import type { PutRequest } from "../../codec/index.ts";
import type { Metrics, Series } from "../../lib/metrics/metrics.ts";
import type { ChosenTxn } from "./txn/txn.ts";

/**
 * Counts the operations that the key-value store has executed, for etcd-compatible metrics.
 *
 * - A request that is rejected before it starts is not counted.
 * - A delete is counted even if it finds no key.
 * - Reading a key's previous value for a put or delete counts as one range read.
 * - Evaluating a comparison of a transaction counts as one range read.
 * - A request counts as a transaction if it executes more than one operation.
 */
export class OperationCounts {
  readonly ranges: Series;
  readonly puts: Series;
  readonly deletes: Series;
  readonly txns: Series;
  readonly putBytes: Series;

  constructor(metrics: Metrics) {
    this.ranges = metrics.counter(
      "etcd_mvcc_range_total",
      "Number of range operations that this member has executed, including reads for comparisons and for previous values.",
    );
    this.puts = metrics.counter(
      "etcd_mvcc_put_total",
      "Number of put operations that this member has executed.",
    );
    this.deletes = metrics.counter(
      "etcd_mvcc_delete_total",
      "Number of delete operations that this member has executed.",
    );
    this.txns = metrics.counter(
      "etcd_mvcc_txn_total",
      "Number of transactions that this member has executed. Any request with more than one operation counts as a transaction; comparisons and reads of a previous value count as operations.",
    );
    this.putBytes = metrics.gauge(
      "etcd_debugging_mvcc_total_put_size_in_bytes",
      "Total size of the keys and values of all puts, in bytes.",
    );
  }

  put(request: PutRequest): void {
    this.#addPut(request);
    if (readsBefore(request)) this.txns.value++;
  }

  deleteRange(request: { readonly prevKv: boolean }): void {
    this.#addDelete(request);
    if (request.prevKv) this.txns.value++;
  }

  /**
   * Adds `count` single-key deletes to the metrics. If there is more than one, they also count as one
   * transaction.
   */
  deleteKeys(count: number): void {
    this.deletes.value += count;
    if (count > 1) this.txns.value++;
  }

  txn(chosen: ChosenTxn): void {
    const before = this.#total;
    this.#addChosen(chosen);
    if (this.#total > before + 1) this.txns.value++;
  }

  get #total(): number {
    return this.ranges.value + this.puts.value + this.deletes.value;
  }

  #addChosen(chosen: ChosenTxn): void {
    this.ranges.value += chosen.comparesDone;
    for (const operation of chosen.operations) {
      if (operation.case === "range") this.ranges.value++;
      else if (operation.case === "put") this.#addPut(operation.request);
      else if (operation.case === "deleteRange") this.#addDelete(operation.request);
      else this.#addChosen(operation.chosen);
    }
  }

  #addPut(request: PutRequest): void {
    this.puts.value++;
    this.putBytes.value += request.key.length + request.value.length;
    if (readsBefore(request)) this.ranges.value++;
  }

  #addDelete({ prevKv }: { readonly prevKv: boolean }): void {
    this.deletes.value++;
    if (prevKv) this.ranges.value++;
  }
}

function readsBefore({ prevKv, ignoreValue, ignoreLease }: PutRequest): boolean {
  return prevKv || ignoreValue || ignoreLease;
}
