/** Collects the keys that a result leaves out because `compact --forget --match` has erased their values, and reports them. */

import type { KeyValue } from "../../client/index.ts";
import type { ChangeRecord } from "../../history/change-files/index.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { countText } from "../../lib/text/format.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";
import { keyText, quotedKey, toJsonField } from "../framework/output/escape.ts";
import type { JsonRecord } from "../framework/output/json-records.ts";
import type { Output } from "../framework/output/output.ts";

/** Maximum number of keys that the error names. */
const NAMED_KEYS_MAX = 5;

/** Returns whether a key of a past state has an empty value in place of an erased one. */
export function isErased(kv: KeyValue | undefined): boolean {
  return (kv?.message as ChangeRecord | undefined)?.isErased === true;
}

export class ErasedKeys {
  readonly #keys: Buffer[] = [];

  get count(): number {
    return this.#keys.length;
  }

  /** The field `erased` of a JSON result, which a complete result lacks. */
  get fields(): JsonRecord {
    return this.count === 0 ? {} : { erased: this.#keys.map((key) => toJsonField("key", key)) };
  }

  add(key: Buffer): void {
    this.#keys.push(key);
  }

  /** Returns the keys that have their values, and adds the others. */
  without(kvs: readonly KeyValue[]): KeyValue[] {
    for (const kv of kvs) if (isErased(kv)) this.add(kv.key);
    return kvs.filter((kv) => !isErased(kv));
  }

  /**
   * Names the keys. Call it after the rest of the result has been written.
   * @param outcome - What has become of the result, such as "the diff is incomplete".
   * @param advice - How to use the rest of the result.
   * @throws CommandError (exit code 6) if there is such a key.
   */
  assertNone(out: Output, outcome: string, advice?: string): void {
    const [first] = this.#keys;
    if (first === undefined) return;
    const named = this.#keys.slice(0, NAMED_KEYS_MAX).map((key) => quotedKey(key));
    const moreCount = this.count - named.length;
    if (moreCount > 0) for (const key of this.#keys) out.notice(`Erased: ${keyText(key)}`);
    const names = named.join(", ") + (moreCount > 0 ? ` and ${moreCount} more` : "");
    const subject = `${countText(this.count, "key")} whose earlier ${this.count === 1 ? "value" : "values"}`;
    throw new CommandError(
      "CONDITION_FAILED",
      exitCode.conditionFailed,
      `${outcome}; it leaves out ${subject} "compact --forget" has erased: ${names}`,
      `"${commandText("history", "KEY")}" shows who changed a key, and the values that are kept${advice ? `; ${advice}` : ""}`,
    );
  }
}
