/** What the undo of an operation needs to know about its changes to users and roles. It is the response of `/v1/changes/auth`. */

import type { JsonStamp } from "./stamp.ts";

/** A change without its states, which contain password hashes. */
export interface AuthChangeOutline {
  /** `user/NAME` or `role/NAME`. */
  readonly name: string;
  readonly isRemoval: boolean;
  readonly stamp: JsonStamp;
}

export interface AuthSetOutline {
  readonly id: string;
  readonly undone?: "all" | "part" | undefined;
  /** Oldest first. */
  readonly changes: readonly AuthChangeOutline[];
}

export interface AuthSetList {
  readonly authEnabled: boolean;
  /** Newest first. */
  readonly sets: readonly AuthSetOutline[];
}
