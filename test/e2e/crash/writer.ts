/** The client that generates the load of `kill-loop.ts`. */

import type { Prng } from "../../../src/lib/prng.ts";
import { RawClient } from "../../support/harness/index.ts";
import type { Changes, Ledger } from "./ledger.ts";

/** Number of keys that each writer owns, in addition to its share of the preloaded keys. */
const OWN_KEYS = 50;
const LEASE_TTL_SECONDS = 86_400;

/**
 * Writes to keys that no other writer uses, one request at a time, and records the outcomes in the ledger.
 */
export class Writer {
  readonly #index: number;
  readonly #prng: Prng;
  readonly #ledger: Ledger;
  readonly #preloaded: (pick: number) => string;
  #serial = 0;
  #lastRevision = 0;
  readonly #leaseId: number;
  /** Whether the writer's lease exists, or undefined if the last grant or revoke got no response. */
  leaseHeld: boolean | undefined = false;

  constructor(index: number, prng: Prng, ledger: Ledger, preloaded: (pick: number) => string) {
    this.#index = index;
    this.#prng = prng;
    this.#ledger = ledger;
    this.#preloaded = preloaded;
    this.#leaseId = 1_000_000 + index;
  }

  get leaseId(): number {
    return this.#leaseId;
  }

  /**
   * Sends requests until `stopped` returns true or a request fails. A failed write is recorded as having an
   * unknown outcome.
   */
  async run(endpoint: string, stopped: () => boolean): Promise<void> {
    const client = new RawClient(endpoint);
    this.#lastRevision = 0;
    try {
      while (!stopped()) if (!(await this.#step(client))) return;
    } finally {
      client.close();
    }
  }

  async #step(client: RawClient): Promise<boolean> {
    const draw = this.#prng.below(100);
    if (draw < 2 && this.leaseHeld !== undefined) return this.#toggleLease(client, this.leaseHeld);
    if (draw < 10) return this.#read(client);
    if (draw < 20) {
      const key = this.#ownKey();
      if (this.#ledger.valueOf(key) !== undefined) {
        return this.#write(new Map([[key, undefined]]), () => client.delete(key));
      }
    }
    if (draw < 40) {
      const pairs = new Map([1, 2, 3].map(() => [this.#ownKey(), this.#value()] as const));
      return this.#write(pairs, () => client.putAll([...pairs]));
    }
    const key = draw < 55 ? this.#preloaded(this.#prng.below(1_000_000)) : this.#ownKey();
    const value = this.#value();
    return this.#write(new Map([[key, value]]), () => client.put(key, value));
  }

  async #write(changes: Changes, send: () => Promise<number>): Promise<boolean> {
    let revision: number;
    try {
      revision = await send();
    } catch {
      this.#ledger.recordUnknown(changes);
      return false;
    }
    if (revision <= this.#lastRevision) {
      this.#ledger.violations.push(
        `writer ${this.#index}: revision ${revision} acknowledged after ${this.#lastRevision}`,
      );
    }
    this.#lastRevision = revision;
    this.#ledger.acknowledge(changes, revision);
    return true;
  }

  /**
   * Checks a linearizable read of one of this writer's keys. No other client writes the key, so the expected
   * value is known.
   */
  async #read(client: RawClient): Promise<boolean> {
    const key = this.#ownKey();
    try {
      const response = await client.range(key);
      this.#ledger.sawRevision(response.revision);
      const found = response.kvs[0]?.value;
      const expected = this.#ledger.valueOf(key);
      if (found !== expected) {
        this.#ledger.violations.push(`${key}: read ${found ?? "nothing"}, wrote ${expected ?? "nothing"}`);
      }
      return true;
    } catch {
      return false;
    }
  }

  async #toggleLease(client: RawClient, held: boolean): Promise<boolean> {
    this.leaseHeld = undefined;
    try {
      if (held) await client.revoke(this.#leaseId);
      else await client.grant(this.#leaseId, LEASE_TTL_SECONDS);
    } catch {
      return false;
    }
    this.leaseHeld = !held;
    return true;
  }

  #ownKey(): string {
    return `w/${String(this.#index).padStart(3, "0")}/${this.#prng.below(OWN_KEYS)}`;
  }

  #value(): string {
    this.#serial += 1;
    return `${this.#index}:${this.#serial}:${"x".repeat(this.#prng.below(200))}`;
  }
}
