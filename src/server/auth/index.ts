/** Public entry point of the replicated auth state: users, roles and permissions. */
export {
  type AuthChange,
  type AuthChangeKind,
  authChange,
  readAuthChange,
  writeAuthChange,
} from "./auth-change.ts";
export { type AuthRecords, decodeAuthRecords, encodeAuthRecords } from "./auth-records.ts";
export { AuthStore } from "./auth-store.ts";
export type { KeyRange, KeyRanges } from "./key-ranges.ts";
export { type Caller, memberItself, ROOT, type Role, type User } from "./types.ts";
