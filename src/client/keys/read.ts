/** Reads a single key for the high-level API. */

import { type Bytes, checkKey } from "../kv/key.ts";
import type { KeyValue } from "../kv/key-value.ts";
import type { RangeOptions } from "../kv/requests.ts";
import { type CallOptions, callOptionKinds } from "../options.ts";
import type { Scope } from "../scope.ts";
import { checkOptions, kinds, type OptionKinds } from "../validate.ts";

/** Options of {@link Namespace.get}. */
export interface GetOptions extends CallOptions, Pick<RangeOptions, "revision" | "serializable"> {}

const getOptionKinds: OptionKinds<GetOptions> = {
  ...callOptionKinds,
  revision: kinds.whole,
  serializable: kinds.flag,
};

/** Returns the key-value pair, or undefined if the key does not exist. */
export async function readKey(scope: Scope, key: Bytes, options: GetOptions): Promise<KeyValue | undefined> {
  checkKey("get", key);
  checkOptions("get", options, getOptionKinds);
  return (await scope.run("get", key, () => scope.kv.range(key, options))).kvs[0];
}
