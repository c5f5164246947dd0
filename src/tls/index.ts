/**
 * TLS for listeners and outgoing connections: socket options, certificate verification and revocation, and
 * certificate generation.
 */

export { connectTls } from "./client-options.ts";
export { type CertificateRequest, type CertifiedKey, generateCertificate } from "./generate-certificate.ts";
export { explainRejection, incompatibilitiesOf } from "./incompatibilities.ts";
export { closeRejectedConnections } from "./open-connections.ts";
export { certificatesIn } from "./pem.ts";
export { generateRevocationList, readRevocationList } from "./revocation-list.ts";
export { abortHandshakes, listeningOptions, secureServer } from "./server-options.ts";
export type { KeyPair, TlsMaterial, TlsRules, TlsSource } from "./source.ts";
export { certificateOf, verifiedCommonName } from "./verify-peer.ts";
