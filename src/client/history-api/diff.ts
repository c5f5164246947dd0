/** Compares a range of keys at two revisions, by merging two listings that are read one page at a time. */

import { pairByKey } from "../../lib/collections/pair-by-key.ts";
import { revisionAt } from "../keys/commit-times.ts";
import { readPages } from "../keys/list.ts";
import { checkTarget, type KeyTarget } from "../kv/key.ts";
import type { KeyValue } from "../kv/key-value.ts";
import { type CallOptions, callOptionKinds } from "../options.ts";
import type { Scope } from "../scope.ts";
import { checkArgument, checkOptions, type Kind, kinds, type OptionKinds } from "../validate.ts";

/** Options of {@link Namespace.diff}. `timeoutMs` applies to each page. */
export interface DiffOptions extends CallOptions {
  /** The revision (at least 1) or the time that `diff()` compares from. etcd does not support times. */
  readonly from: number | Date;
  /**
   * The revision or the time that `diff()` compares to. It may be earlier than `from`.
   *
   * @defaultValue The store's revision when the iteration starts
   */
  readonly to?: number | Date;
  /**
   * Called with the number of keys in each page that `diff()` reads. A key that exists at both revisions is
   * counted twice.
   *
   * @defaultValue None
   */
  readonly onProgress?: ((keys: number) => void) | undefined;
}

/**
 * A key whose value, lease or existence differs between the two revisions that `diff()` compares.
 *
 * @experimental
 */
export interface Difference {
  /**
   * How the key differs between the revisions or times `from` and `to` of `diff()`. It is `"added"` if the
   * key exists only at `to`, `"removed"` if it exists only at `from`, and otherwise `"changed"`.
   */
  readonly type: "added" | "changed" | "removed";
  /** The key, decoded as UTF-8. Use `before` or `after` for binary keys. */
  readonly key: string;
  /**
   * The key-value pair at the revision or time that `diff()` compares from, or undefined if the key was
   * added.
   */
  readonly before: KeyValue | undefined;
  /**
   * The key-value pair at the revision or time that `diff()` compares to, or undefined if the key was
   * removed.
   */
  readonly after: KeyValue | undefined;
}

const revisionOrTime: Kind = {
  description: "a revision (1 or greater) or a valid Date",
  matches: (value) => kinds.count.matches(value) || kinds.date.matches(value),
};

const diffOptionKinds: OptionKinds<DiffOptions> = {
  ...callOptionKinds,
  from: revisionOrTime,
  to: revisionOrTime,
  onProgress: kinds.callback,
};

/**
 * Implements `diff()`: validates the arguments and returns the keys that differ between two revisions or
 * times. Nothing is read until the result is iterated.
 */
export function diffKeys(scope: Scope, target: KeyTarget, options: DiffOptions): AsyncIterable<Difference> {
  checkTarget("diff", target);
  checkOptions("diff", options, diffOptionKinds);
  checkArgument("diff", "the option from", options?.from, revisionOrTime);
  return { [Symbol.asyncIterator]: () => differences(scope.inOneTimeline(), target, options) };
}

async function* differences(
  scope: Scope,
  target: KeyTarget,
  { from, to = 0, onProgress, ...options }: DiffOptions,
): AsyncGenerator<Difference, void, undefined> {
  async function* listAt(point: number | Date): AsyncGenerator<KeyValue, undefined, undefined> {
    const revision =
      typeof point === "number"
        ? point
        : await scope.run("diff", target, () => revisionAt(scope, "diff", point, options));
    for await (const { kvs } of readPages(scope, "diff", target, {
      ...options,
      revision,
      changeLog: "uncounted",
    })) {
      onProgress?.(kvs.length);
      yield* kvs;
    }
  }
  const pairs = pairByKey(listAt(from), listAt(to), (kv) => kv.message.key);
  for await (const { left: before, right: after } of pairs) {
    if (!after) yield { type: "removed", key: before!.keyString(), before, after };
    else if (!before) yield { type: "added", key: after.keyString(), before, after };
    else if (before.message.value !== after.message.value || before.lease !== after.lease)
      yield { type: "changed", key: after.keyString(), before, after };
  }
}
