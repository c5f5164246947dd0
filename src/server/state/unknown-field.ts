/**
 * The error with which the decoders of log entries distinguish an entry that may come from a newer version of
 * MetaStore from a malformed entry.
 */

import { DecodeError } from "../../lib/errors.ts";

/** Thrown if a log entry has a field that this build does not know. */
export class UnknownFieldError extends DecodeError {
  constructor(what: string, tag: number) {
    super(`${what} has the unknown field ${tag >>> 3}: was it written by a newer version?`);
  }
}
