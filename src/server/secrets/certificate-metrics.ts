/** Exposes the validity periods of the certificates that a member uses, for the alert MetaStoreCertificateExpiring. */

import { X509Certificate } from "node:crypto";
import type { Metrics, Sample } from "../../lib/metrics/metrics.ts";
import { certificatesIn, type TlsMaterial } from "../../tls/index.ts";
import type { MemberTls } from "./member-tls.ts";

/** The certificate that limits the use of each file, by the value of the label `file`. */
type LimitingCertificates = Readonly<Record<"cert" | "client-cert" | "ca", X509Certificate | undefined>>;

/** Declares the metrics. Each scrape reports the files that are in use, so it follows a reload. */
export function declareCertificateMetrics(metrics: Metrics, tls: Pick<MemberTls, "client" | "peer">): void {
  const parsed = new WeakMap<TlsMaterial, LimitingCertificates>();
  const samplesOf = (field: "validFrom" | "validTo"): Sample[] =>
    (["client", "peer"] as const).flatMap((side) => {
      const material = tls[side]?.material;
      if (material === undefined) return [];
      const certificates = parsed.get(material) ?? limitingCertificates(material);
      parsed.set(material, certificates);
      return Object.entries(certificates).flatMap(([file, certificate]) =>
        certificate ? [{ labels: { side, file }, value: Date.parse(certificate[field]) / 1e3 }] : [],
      );
    });
  metrics.gaugeFrom(
    "metastore_tls_certificate_not_after_timestamp_seconds",
    "Unix time at which a certificate in use expires, in seconds. The side is client or peer, and the file is cert, client-cert or ca.",
    () => samplesOf("validTo"),
    ["side", "file"],
  );
  metrics.gaugeFrom(
    "metastore_tls_certificate_not_before_timestamp_seconds",
    "Unix time from which a certificate in use is valid, in seconds.",
    () => samplesOf("validFrom"),
    ["side", "file"],
  );
}

/**
 * Selects one certificate of each file. A chain is valid until its first certificate expires. A CA file may still list
 * a retired CA, so the CA that issued the member's certificate counts, or else the CA that expires last.
 */
function limitingCertificates({ cert, dialling, ca }: TlsMaterial): LimitingCertificates {
  const chain = inOrderOfExpiry(cert);
  const anchors = inOrderOfExpiry(ca);
  const issuer = anchors.findLast((anchor) =>
    chain.some((each) => each.checkIssued(anchor) && each.verify(anchor.publicKey)),
  );
  return { cert: chain[0], "client-cert": inOrderOfExpiry(dialling?.cert)[0], ca: issuer ?? anchors.at(-1) };
}

function inOrderOfExpiry(file: Buffer | string | undefined): X509Certificate[] {
  return (file === undefined ? [] : certificatesIn(file))
    .map((pem) => new X509Certificate(pem))
    .sort((left, right) => Date.parse(left.validTo) - Date.parse(right.validTo));
}
