/** What `cert status` and `doctor` show of a certificate. */

import type { X509Certificate } from "node:crypto";

export interface CertificateSummary {
  /** The common name, or the whole subject if there is no common name. */
  readonly name: string;
  readonly hosts: readonly string[];
  readonly expiresWallMs: number;
}

/** Returns the name, the hosts and the expiry time of a certificate. */
export function summarize({ subject, subjectAltName, validTo }: X509Certificate): CertificateSummary {
  return {
    name: /^CN=(.*)$/m.exec(subject)?.[1] ?? subject.replaceAll("\n", ", "),
    hosts: (subjectAltName ?? "")
      .split(", ")
      .flatMap((name) => name.match(/(?<=^(DNS|IP Address):).+/)?.[0] ?? []),
    expiresWallMs: Date.parse(validTo),
  };
}
