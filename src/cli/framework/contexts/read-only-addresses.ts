/** Decides whether a read-only context protects servers that a command names by their addresses. */

import { parseEndpoints } from "../../../client/index.ts";
import { defaultEndpoint } from "../errors/error-report.ts";
import type { Context } from "./context.ts";

/**
 * Returns whether a read-only context lists one of `endpoints`, which is a comma-separated list. A cluster can have a second
 * context for writing. If that is the `chosen` one, it allows the write, as it does without an address.
 */
export function isReadOnlyAt(
  endpoints: string | undefined,
  contexts: ReadonlyMap<string, Context>,
  chosen: string | undefined,
): boolean {
  const addresses = addressesOf([endpoints ?? defaultEndpoint]);
  const owners = [...contexts].filter(
    ([, context]) => !addressesOf(context.endpoints).isDisjointFrom(addresses),
  );
  const deciding = owners.find(([name]) => name === chosen);
  return (deciding ? [deciding] : owners).some(([, { readOnly }]) => readOnly);
}

/** Returns the addresses in one spelling. Host names are not resolved. */
function addressesOf(lists: readonly string[]): Set<string> {
  try {
    return new Set(
      parseEndpoints(lists.join(",")).map(({ target }) =>
        target.toLowerCase().replace(/^dns:(localhost|\[::1\]|0\.0\.0\.0):/, "dns:127.0.0.1:"),
      ),
    );
  } catch {
    // No command can connect with this list, and the one that tries reports why.
    return new Set();
  }
}
