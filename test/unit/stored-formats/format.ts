/** What the samples of all stored formats share. */

import { filesIn } from "../../support/fixtures/release/fixtures.ts";

export interface StoredFormat {
  /** The format's version. If several numbers guard the data, they are joined with dots. */
  readonly number: number | string;
  /** Each function passes fixed input to the product's writers, and returns what they store. It gets an empty folder. */
  readonly samples: Record<string, (folder: string) => unknown>;
}

/** `T` with every optional field, so that a sample does not compile until it has a new field. */
export type Complete<T> = T extends string | number | bigint | boolean
  ? T
  : { readonly [Field in keyof T]-?: Complete<NonNullable<T[Field]>> };

export const TIME_MS = 1_700_000_000_000;

export const textsIn = (folder: string) => filesIn(folder, (bytes) => bytes.toString("latin1"));
