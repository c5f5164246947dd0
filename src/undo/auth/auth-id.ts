/**
 * The ID of an entry for users and roles, such as `auth:4711.k3j9x2`. The number is the store's revision at the entry's first change.
 * The rest is a hash of its operation, so that a command can print the ID without reading the history, or else of its one change.
 */

import { hashOf, hashText } from "../../history/index.ts";
import { storedOperation } from "../../lib/api/stamp.ts";

const HASH_LENGTH = 6;

export function authIdOf(revision: number, identity: string): string {
  return `auth:${revision}.${hashText(hashOf(storedOperation(identity)), HASH_LENGTH)}`;
}

/** Returns the revision in an ID, or undefined if the word is not one. A shortened ID counts, so that it is not taken for a prefix. */
export function revisionInAuthId(word: string): number | undefined {
  const [, revision] = /^auth:(\d{1,16})\.\w+$/.exec(word) ?? [];
  return revision === undefined ? undefined : Number(revision);
}
