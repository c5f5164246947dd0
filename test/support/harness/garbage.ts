/** Garbage collection on request, for tests of what stays in memory. */

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { until } from "./polling.ts";

export function collectGarbage(): void {
  setFlagsFromString("--expose-gc");
  (runInNewContext("gc") as () => void)();
}

/**
 * Waits until the target of `reference` is freed. One collection may not be enough, because V8 keeps objects alive
 * while it optimizes code in the background.
 */
export async function untilCollected(reference: WeakRef<object>): Promise<void> {
  await until(() => {
    collectGarbage();
    return reference.deref() === undefined;
  }, "the object is garbage collected");
}
