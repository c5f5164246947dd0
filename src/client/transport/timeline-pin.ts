/** Keeps the reads of an operation with several calls, such as a paged listing, in one timeline. */

import { discontinuityError, MetaStoreError, replacedError } from "../errors.ts";
import type { Header } from "../kv/key-value.ts";
import type { Caller } from "./unary-caller.ts";

/** Sends reads, and fails them with a CompactedError unless they are served by the timeline of the first response. */
export class TimelinePin implements Caller {
  /** The header of the first response. */
  header: Header | undefined;
  readonly #caller: Caller;

  constructor(caller: Caller) {
    this.#caller = caller;
  }

  readonly callWithRetries: Caller["callWithRetries"] = async (method, request, ...rest) => {
    const response = await this.#caller.callWithRetries(method, request, ...rest).catch((error: unknown) => {
      // An error has no header, but a revision that the store has had cannot be in its future.
      const { toRevision = 0, revision = toRevision } = request as {
        readonly revision?: number;
        readonly toRevision?: number;
      };
      const isFuture = error instanceof MetaStoreError && error.etcdCode === "futureRevision";
      if (!isFuture || revision > (this.header?.revision ?? 0)) throw error;
      throw replacedError(`it no longer has revision ${revision}`, error.endpoint);
    });
    const { header } = response as { readonly header?: Header };
    this.header ??= header;
    const error = discontinuityError(this.header, header);
    if (error !== undefined) throw error;
    return response;
  };
}
