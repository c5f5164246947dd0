/** TLS for both ends: what listeners and dialers are told, who may stay, and certificates of our own. */
export { admitConnection, certificateOf, objectionToHost, verifiedCommonName } from "./admission.ts";
export { type CertificateRequest, type CertifiedKey, makeCertificate } from "./certificate-maker.ts";
export { connectTls } from "./dialling.ts";
export { abortHandshakes, listeningOptions, secure } from "./listening.ts";
export { closeRejectedConnections } from "./open-connections.ts";
export { certificatesIn } from "./pem.ts";
export { readRevocationList } from "./revocation-list.ts";
export type { KeyPair, TlsMaterial, TlsRules, TlsSource, Trust } from "./source.ts";
