/** Lets the server prepare the next page of a list while the CLI prints the current one. */

import { setImmediate as nextLoopIteration } from "node:timers/promises";

/**
 * Yields the pages of `source`, and requests each one before the previous one is used. Do not use it for a terminal: a write to a stopped
 * terminal blocks the process, and the request in flight would time out.
 */
export async function* readAhead<Page>(source: AsyncIterable<Page>): AsyncGenerator<Page> {
  const pages = source[Symbol.asyncIterator]();
  try {
    for (let result = await pages.next(); !result.done;) {
      const next = pages.next();
      // The failure is thrown below, unless the caller stops first.
      next.catch(() => undefined);
      // HTTP/2 sends the request only when the event loop runs.
      await nextLoopIteration();
      yield result.value;
      result = await next;
    }
  } finally {
    await pages.return?.();
  }
}
