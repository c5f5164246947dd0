/**
 * The key-value store's counters of reads, writes and transactions, which the server exports as Prometheus
 * metrics.
 */

import type { PutRequest } from "../../codec/index.ts";
import type { ChosenTxn } from "./txn/txn.ts";

/**
 * Counts the operations that a store has executed, for the metrics that mirror etcd's.
 *
 * Requests that are rejected before they start are not counted, but a delete that finds no key is. Reading
 * the previous value for a put or delete counts as a range, and so does each evaluated compare. `txns` counts
 * the requests that consisted of more than one operation.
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

  /** Counts a transaction that deletes `count` individually named keys. */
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
