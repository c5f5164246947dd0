/** Loads and reloads TLS certificates and JWT keys. */

export { declareCertificateMetrics } from "./certificate-metrics.ts";
export { readJwtKeys } from "./jwt-keys.ts";
export { type MemberTls, openMemberTls } from "./member-tls.ts";
