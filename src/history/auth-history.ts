/** The states of users and roles, and their changes. Those create no revision, so the cluster keeps them in a list of their own. */

import type { JsonStamp } from "../lib/api/stamp.ts";

export interface Permission {
  readonly type: "read" | "write" | "readWrite";
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

/** A user or a role. Its name has the form `user/NAME` or `role/NAME`. */
export interface Entry {
  /** Undefined for a role, and for a user without a password. */
  readonly passwordHash: string | undefined;
  /** The permissions of a role by their names, or the roles of a user by the names of their entries. */
  readonly grants: ReadonlyMap<string, Permission | undefined>;
}

/** All users and roles by their names. */
export type Entries = ReadonlyMap<string, Entry>;

/** Two states of one entry. A state is undefined if the entry does not exist in it. */
export interface Difference {
  readonly name: string;
  readonly before: Entry | undefined;
  readonly after: Entry | undefined;
  /** The users that have lost a role with its removal. That loss is no difference of their own. */
  readonly holders: readonly string[];
}

export interface AuthChange extends Difference {
  readonly stamp: JsonStamp;
  /** The store's revision at the time of the change. */
  readonly revision: number;
}

/** What the cluster has kept. */
export interface AuthHistory {
  /** Oldest first. */
  readonly changes: readonly AuthChange[];
  /** The time up to which changes may be missing, or 0 if none is. */
  readonly startMs: number;
  /** The state after the changes. */
  readonly current: Entries;
  readonly status: { readonly isEnabled: boolean; readonly revision: number };
}
