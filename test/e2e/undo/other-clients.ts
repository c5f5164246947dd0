/** The clients that use a seed's keys before and while the command runs: writers and the holders of leases. */

import { type MetaStoreClient, op, type RequestOp } from "../../../src/client/index.ts";
import { limits } from "../../../src/lib/limits.ts";
import type { Prng } from "../../../src/lib/prng.ts";
import { until, untilSucceeds } from "../../support/harness/polling.ts";
import type { History } from "./history.ts";
import { pick } from "./scenario.ts";

export class OtherClients {
  readonly #client: MetaStoreClient;
  readonly #history: History;
  readonly #prng: Prng;
  readonly #leases: bigint[] = [];
  #valueCount = 0;

  constructor(client: MetaStoreClient, history: History, prng: Prng) {
    this.#client = client;
    this.#history = history;
    this.#prng = prng;
  }

  /** Returns a value that no key has had. The edit of an export changes the values that start with "old". */
  newValue(): string {
    return `${this.#prng.below(4) === 0 ? "keep" : "old"}-${this.#valueCount++}`;
  }

  /**
   * Writes in as few transactions as possible, and waits until the history has them. Without operations, it
   * only brings the history up to date.
   * @returns The revision of the last transaction.
   */
  async commit(operations: readonly RequestOp[] = [], lease = 0n): Promise<number> {
    const marker = op.put(`${this.#history.markerPrefix}${lease}`, "", { lease });
    const batch = operations.slice(0, limits.txnOpsMax - 1);
    const { header } = await untilSucceeds(() => this.#client.txn({ then: [marker, ...batch] }));
    if (operations.length > batch.length) return this.commit(operations.slice(batch.length), lease);
    await until(() => this.#history.revision >= header.revision, "the watch has delivered the write");
    return header.revision;
  }

  /** Makes one random change to each of `keys`, or ends a lease. `wanted` gives the value that the command writes. */
  async change(keys: readonly string[], wanted?: (key: string) => string | undefined): Promise<void> {
    const each = (toOperation: (key: string) => RequestOp, lease?: bigint) =>
      this.commit([...new Set(keys)].map(toOperation), lease);
    const putOrDelete = (key: string, value: string | undefined) =>
      value === undefined ? op.delete(key) : op.put(key, value);
    const kind = pick(
      this.#prng,
      "put put put delete delete lock lock unlock rewrite imitate flicker".split(" "),
    );
    if (kind === "lock") {
      const { id } = await untilSucceeds(() => this.#client.leases.grant(3_600));
      this.#leases.push(id);
      await each(
        (key) => op.put(key, this.#history.stateAt(key)?.value ?? this.newValue(), { lease: id }),
        id,
      );
    } else if (kind === "unlock" && this.#leases.length > 0) {
      await this.#revoke(this.#leases.shift()!);
    } else if (kind === "rewrite") await each((key) => putOrDelete(key, this.#history.stateAt(key)?.value));
    else if (kind === "imitate" && wanted) await each((key) => putOrDelete(key, wanted(key)));
    else {
      if (kind !== "delete") await each((key) => op.put(key, this.newValue()));
      if (kind === "delete" || kind === "flicker") await each((key) => op.delete(key));
    }
  }

  async #revoke(lease: bigint): Promise<void> {
    const { leases } = this.#client;
    await untilSucceeds(async () => (await leases.timeToLive(lease)) && leases.revoke(lease));
    await this.commit();
  }
}
