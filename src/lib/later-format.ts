/** The error for stored data whose format number is higher than this release knows. */

import { UsageError } from "./errors.ts";

export interface LaterFormat {
  /** The name of the format, such as "archive". */
  readonly kind: string;
  readonly found: number;
  readonly known: number;
  /** The version of MetaStore that wrote the data, if the data records it. */
  readonly release?: string | undefined;
}

/** It is a UsageError, because the data is intact and only needs another program. */
export class LaterFormatError extends UsageError {
  /** @param alternative - A further sentence of advice. */
  constructor(subject: string, { kind, found, known, release }: LaterFormat, alternative = "") {
    const writer = release === undefined ? "the MetaStore release that wrote it" : `MetaStore ${release}`;
    super(
      `${subject} has ${kind} format ${found}, which needs a later release of MetaStore: this one reads up to format ${known}`,
      `Keep it, and use ${writer} or a later one. ${alternative}`.trimEnd(),
    );
  }
}
