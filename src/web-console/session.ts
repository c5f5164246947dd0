/** Provides the signed-in user and the state of edit mode to the views. */

import { createContext } from "preact";
import { useContext } from "preact/hooks";
import type { Identity } from "../lib/api/rest-types.ts";

export interface Session {
  /** The user and that user's permissions. The object is replaced only if its contents change. */
  readonly identity: Identity;
  /** True if the user has switched editing on. Every page load and every sign-in starts read-only. */
  readonly isEditing: boolean;
  setEditing(isEditing: boolean): void;
}

export const SessionContext = createContext<Session | undefined>(undefined);

/** Returns the session. Views are rendered only after the identity is known. */
export function useSession(): Session {
  return useContext(SessionContext)!;
}
