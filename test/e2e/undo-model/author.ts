/** A user that makes random writes, and tells the model which revisions the cluster has acknowledged. */

import { randomBytes } from "node:crypto";
import {
  type Lease,
  type Lock,
  type MetaStoreClient,
  type MetaStoreError,
  op,
  prefix,
  type RequestOp,
} from "../../../src/client/index.ts";
import type { Prng } from "../../../src/lib/prng.ts";
import { pick } from "../undo/scenario.ts";
import { JOB_NOTE, JOB_PREFIX, type Model } from "./model.ts";

export const keys = [
  "a",
  "ab/0",
  ...[..."0123456789"].flatMap((digit) => [`a/${digit}`, `a/x/${digit}`, `b/${digit}`]),
];
export const jobKeys = [`${JOB_PREFIX}0`, `${JOB_PREFIX}1`];
export const notes = ["OPS-1", "OPS-11", "second attempt", undefined];

export class Author {
  readonly name: string;
  readonly #client: MetaStoreClient;
  readonly #model: Model;
  /** The leases that this author has granted and not revoked. */
  readonly #leases: bigint[] = [];
  #lock: Lock | undefined;
  #lockLease: Lease | undefined;

  constructor(name: string, client: MetaStoreClient, model: Model) {
    this.name = name;
    this.#client = client;
    this.#model = model;
  }

  async write(prng: Prng): Promise<void> {
    const note = pick(prng, notes);
    const key = pick(prng, keys);
    const put = (name: string, lease = 0n) => op.put(name, `${this.name}-${prng.below(1e9)}`, { lease });
    const commit = (...operations: RequestOp[]) => this.#commit(operations, note);
    const roll = prng.below(100);
    if (roll < 25) await commit(put(key));
    else if (roll < 38) await commit(op.delete(key));
    else if (roll < 40) await commit(op.delete(prefix(pick(prng, ["a/", "a/x/", "b/", "a"]))));
    else if (roll < 52) {
      const some = keys.filter(() => prng.below(8) === 0);
      await commit(...some.map((each) => (prng.below(3) === 0 ? op.delete(each) : put(each))));
    } else if (roll < 68) {
      // A recent state returns, as it does when a job repeats a bad write or someone repairs a key by hand.
      const { value = "", lease = "0" } = this.#model.changesOf(key).at(-1 - prng.below(3))?.after ?? {};
      await commit(op.put(key, value, { lease: BigInt(`0x${lease}`) }));
    } else if (roll < 82) {
      if (this.#leases.length < 2) this.#leases.push((await this.#client.leases.grant(3_600)).id);
      await commit(put(key, pick(prng, this.#leases)));
    } else if (roll < 87) await commit(put(key, (await this.#client.leases.grant(1)).id));
    else if (roll < 91) await this.#revoke(note);
    else if (roll < 99 || prng.below(3) > 0) await this.#toggleLock(prng.below(2) === 0);
    else {
      // These keys make some plans too large for one transaction.
      for (const part of ["b/many/0", "b/many/1"])
        await commit(...Array.from({ length: 70 }, (_, index) => put(`${part}${index}`)));
    }
  }

  /** Writes a key that the random writes do not touch. */
  put(key: string, value: string): Promise<void> {
    return this.#commit([op.put(key, value)], undefined);
  }

  /** Creates such a key with a lease that stays alive, like a lock with a fixed name. */
  async hold(key: string): Promise<void> {
    const { id } = await this.#client.leases.grant(3_600);
    await this.#commit([op.put(key, this.name, { lease: id })], undefined);
  }

  /** Gives the job's keys large values, `count` times. */
  async loop(count: number): Promise<void> {
    for (let index = 0; index < count; index++)
      await this.#commit(
        jobKeys.map((key) => op.put(key, randomBytes(6_000).toString("base64"))),
        JOB_NOTE,
      );
  }

  async #commit(operations: readonly RequestOp[], note: string | undefined): Promise<void> {
    try {
      const { header, responses } = await this.#client.txn({ then: operations }, { note });
      if (responses.some((response) => !("deleted" in response) || response.deleted > 0))
        this.#model.acknowledged.set(header.revision, { author: this.name, note });
    } catch (error) {
      if ((error as MetaStoreError).etcdCode !== "leaseNotFound") throw error;
    }
  }

  async #revoke(note: string | undefined): Promise<void> {
    const lease = this.#leases.shift();
    if (lease === undefined) return;
    this.#model.releases.set(lease.toString(16), { author: this.name, note });
    await this.#client.leases.revoke(lease, { note });
  }

  /** @param isLeaseKept - If true, the lease of the lock stays alive after the release. */
  async #toggleLock(isLeaseKept: boolean): Promise<void> {
    const held = this.#lock;
    this.#lock = undefined;
    if (held !== undefined) return held.release();
    this.#lockLease ??= await this.#client.lease({ ttl: 3_600 });
    // The keys of earlier clients remain, so the name is new for each client.
    const name = `locks/${this.name}${this.#lockLease.id % 1_000_000n}`;
    this.#lock = await this.#client.lock(name, isLeaseKept ? { lease: this.#lockLease } : { ttl: 3_600 });
    this.#model.acknowledged.set(this.#lock.token, { author: this.name });
    this.#model.releases.set(this.#lock.leaseId.toString(16), { author: this.name });
  }
}
