/** Applies the excluded prefixes to the changes of one file, and records which revisions and operations lose changes to them. */

import { splitOperation, storedOperation } from "../../lib/api/stamp.ts";
import type { ByteString } from "../../lib/bytes.ts";
import type { ChangeRecord, Loss } from "./types.ts";

export class Exclusions {
  readonly losses: Loss[] = [];
  readonly #prefixes: readonly ByteString[];
  /** The last loss of each prefix, which grows while consecutive revisions add to it. */
  readonly #last = new Map<ByteString, { to: number; readonly operation: string }>();

  constructor(prefixes: readonly ByteString[]) {
    this.#prefixes = prefixes;
  }

  /** Returns whether a change is left out of the file. Pass the changes in the order of their revisions. */
  drops({ key, modRevision, stamp }: ChangeRecord): boolean {
    const prefix = this.#prefixes.find((each) => key.startsWith(each));
    if (prefix === undefined) return false;
    const operation = stamp?.operation
      ? storedOperation(splitOperation(stamp.operation).operation ?? "")
      : "";
    const last = this.#last.get(prefix);
    if (last?.operation === operation && modRevision <= last.to + 1) last.to = modRevision;
    else {
      const loss = { from: modRevision, to: modRevision, prefix, operation };
      this.losses.push(loss);
      this.#last.set(prefix, loss);
    }
    return true;
  }
}
