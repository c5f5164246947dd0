/** TLS for both ends: what listeners and dialers are told, who may stay, and certificates of our own. */

export { connectTls } from "./client-options.ts";
export { type CertificateRequest, type CertifiedKey, makeCertificate } from "./generate-certificate.ts";
export { closeRejectedConnections } from "./open-connections.ts";
export { certificatesIn } from "./pem.ts";
export { readRevocationList } from "./revocation-list.ts";
export { abortHandshakes, listeningOptions, secure } from "./server-options.ts";
export type { KeyPair, TlsMaterial, TlsRules, TlsSource, Trust } from "./source.ts";
export { admitConnection, certificateOf, objectionToHost, verifiedCommonName } from "./verify-peer.ts";
