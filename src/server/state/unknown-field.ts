/**
 * Defines the error for a Raft log entry that has an unknown field. Such an entry is not necessarily corrupt:
 * a newer version of MetaStore may have written it.
 */

import { DecodeError } from "../../lib/errors.ts";

/** Thrown if a log entry has a field that this build does not know. */
export class UnknownFieldError extends DecodeError {
  constructor(what: string, tag: number) {
    super(
      `${what} in a Raft log entry has the unknown field ${tag >>> 3}; a newer version of MetaStore may have written it`,
    );
  }
}
