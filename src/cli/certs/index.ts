/** The logic of the `cert` commands. */

export { makeCertificates } from "./certificate-directory.ts";
export {
  certificateHeaders,
  certificateProblems,
  certificateRecord,
  certificateRow,
  certificatesAt,
} from "./certificate-info.ts";
export { exportCertificate } from "./export-certificate.ts";
export { revokeCertificates } from "./revocation.ts";
