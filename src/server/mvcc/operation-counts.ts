/**
 * The key-value store's counters of reads, writes and transactions, which the server exports as Prometheus
 * metrics.
 */

import type { PutRequest } from "../../codec/index.ts";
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
  ranges = 0;
  puts = 0;
  deletes = 0;
  txns = 0;
  /** Total size of the keys and values in all executed put requests, in bytes. */
  putBytes = 0;

  put(request: PutRequest): void {
    this.#addPut(request);
    if (readsBefore(request)) this.txns++;
  }

  deleteRange(request: { readonly prevKv: boolean }): void {
    this.#addDelete(request);
    if (request.prevKv) this.txns++;
  }

  /**
   * Adds `count` single-key deletes to the metrics. If there is more than one, they also count as one
   * transaction.
   */
  deleteKeys(count: number): void {
    this.deletes += count;
    if (count > 1) this.txns++;
  }

  txn(chosen: ChosenTxn): void {
    const before = this.#total;
    this.#addChosen(chosen);
    if (this.#total > before + 1) this.txns++;
  }

  get #total(): number {
    return this.ranges + this.puts + this.deletes;
  }

  #addChosen(chosen: ChosenTxn): void {
    this.ranges += chosen.comparesDone;
    for (const operation of chosen.operations) {
      if (operation.case === "range") this.ranges++;
      else if (operation.case === "put") this.#addPut(operation.request);
      else if (operation.case === "deleteRange") this.#addDelete(operation.request);
      else this.#addChosen(operation.chosen);
    }
  }

  #addPut(request: PutRequest): void {
    this.puts++;
    this.putBytes += request.key.length + request.value.length;
    if (readsBefore(request)) this.ranges++;
  }

  #addDelete({ prevKv }: { readonly prevKv: boolean }): void {
    this.deletes++;
    if (prevKv) this.ranges++;
  }
}

function readsBefore({ prevKv, ignoreValue, ignoreLease }: PutRequest): boolean {
  return prevKv || ignoreValue || ignoreLease;
}
