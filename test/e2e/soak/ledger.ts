/**
 * Detects the loss of any acknowledged write to a fixed set of keys, although later writes replace it. The keys are never
 * deleted, so a key's version counts its writes. Each write returns the previous pair, which must be the last acknowledged one.
 */

import assert from "node:assert/strict";
import type { KeyValue } from "../../../src/client/index.ts";

export type Pair = Pick<KeyValue, "version" | "revision" | "value">;

const ABSENT: Pair = { version: 0, revision: 0, value: Buffer.alloc(0) };

/** What the client knows about one key. At most one request for the key may be in flight. */
export class LedgerEntry {
  readonly key: string;
  #known = ABSENT;
  /** Number of writes with an unknown outcome that have not shown up in the version. */
  #unknownCount = 0;

  constructor(key: string) {
    this.key = key;
  }

  get revision(): number {
    return this.#known.revision;
  }

  /** Throws unless a linearizable read may return `pair`. */
  observe(pair: Pair = ABSENT): void {
    const { version, revision, value } = pair;
    const known = this.#known;
    const added = version - known.version;
    const isPossible =
      added === 0
        ? revision === known.revision && value.equals(known.value)
        : added > 0 && added <= this.#unknownCount && revision > known.revision;
    assert.ok(
      isPossible,
      `${this.key} has version ${version} from revision ${revision} with ${value.length} bytes, but version ` +
        `${known.version} from revision ${known.revision} with ${known.value.length} bytes was acknowledged, ` +
        `and ${this.#unknownCount} other writes have an unknown outcome`,
    );
    if (added === 0) return;
    this.#unknownCount -= added;
    this.#known = { version, revision, value: Buffer.from(value) };
  }

  /** Records a write that has replaced the last observed pair. */
  acknowledge(revision: number, value: Buffer): void {
    this.#known = { version: this.#known.version + 1, revision, value };
  }

  addUnknownWrite(): void {
    this.#unknownCount++;
  }
}
