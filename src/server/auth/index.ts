/** Public entry point of the replicated auth state: users, roles and permissions. */
export { AuthStore } from "./auth-store.ts";
export type { ReadGrant } from "./grant-revisions.ts";
export { type KeyRange, KeyRanges } from "./key-ranges.ts";
export * from "./types.ts";
