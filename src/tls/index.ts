/** TLS for both ends: what listeners and dialers are told, who may stay, and certificates of our own. */
export { certificateOf, objectionToHost, recordIdentity, verifiedCommonName } from "./admission.ts";
export { type CertificateRequest, type CertifiedKey, makeCertificate } from "./certificate-maker.ts";
export { diallingOptions } from "./dialling.ts";
export { listeningOptions, secure } from "./listening.ts";
export { certificatesIn } from "./pem.ts";
export { readRevocationList } from "./revocation-list.ts";
export type { KeyPair, TlsMaterial, TlsRules, TlsSource } from "./source.ts";
