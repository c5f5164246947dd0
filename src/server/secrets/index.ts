/** Loads and reloads TLS certificates and JWT keys. */

export { readJwtKeys } from "./jwt-keys.ts";
export { type MemberTls, openMemberTls } from "./member-tls.ts";
