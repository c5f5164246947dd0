/** Loads and reloads TLS certificates and JWT keys. */

export { readAuthentication } from "./jwt-keys.ts";
export { type MemberTls, openMemberTls } from "./member-tls.ts";
