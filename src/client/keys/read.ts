/** Reads a single key for the high-level API. */

import { type Bytes, KeyRange } from "../kv/key.ts";
import { type KeyValue, toKeyValue } from "../kv/key-value.ts";
import { type RangeOptions, toRangeRequest } from "../kv/requests.ts";
import { type CallOptions, callOptionKinds, sharedDeadline } from "../options.ts";
import type { Scope } from "../scope.ts";
import { checkOptions, kinds, type OptionKinds } from "../validate.ts";
import { checkAt, revisionAt } from "./commit-times.ts";
import { readRangeAt } from "./past-range.ts";

/** Options of {@link Namespace.get}. */
export interface GetOptions extends CallOptions, Pick<RangeOptions, "revision" | "serializable"> {
  /**
   * Reads the key as it was at this time (see {@link Namespace.revisionAt}). It cannot be combined with
   * `revision`, and etcd does not support it. With this option, `serializable` is ignored.
   *
   * @defaultValue The present
   *
   * @experimental
   */
  readonly at?: Date;
}

export const getOptionKinds: OptionKinds<GetOptions> = {
  ...callOptionKinds,
  revision: kinds.whole,
  at: kinds.date,
  serializable: kinds.flag,
};

/** Returns the key-value pair, or undefined if the key does not exist. */
export async function readKey(scope: Scope, key: Bytes, options: GetOptions): Promise<KeyValue | undefined> {
  if (key instanceof KeyRange)
    throw new TypeError("get: expected one key, not a range; use list() for a range");
  scope.checkKey("get", key);
  checkOptions("get", options, getOptionKinds);
  checkAt("get", options);
  if (options.at === undefined && !options.revision) {
    const request = scope.prefix.addTo(toRangeRequest(key, { serializable: options.serializable ?? false }));
    const response = await scope.run("get", key, () => scope.parts.getCombiner.get(request, options));
    return toKeyValue(scope.prefix.removeFrom(response).kvs[0]);
  }
  // A read of the past is not combined with others, because a compacted revision would fail them all.
  const { at, ...rangeOptions } = options;
  const read = async () => {
    if (at === undefined) return scope.kv.range(key, rangeOptions);
    const callOptions = sharedDeadline(options, scope.parts);
    const revision = await revisionAt(scope, "get", at, callOptions());
    // A serializable read could reach a member that does not have the revision yet.
    return readRangeAt(scope, key, { ...callOptions(), revision });
  };
  return (await scope.run("get", key, read)).kvs[0];
}
