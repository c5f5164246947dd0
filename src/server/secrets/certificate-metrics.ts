/** Exposes the validity periods of a member's certificates, failed reloads and its revocation lists, for the alerts and `doctor`. */

import { createHash, X509Certificate } from "node:crypto";
import type { Metrics, Sample } from "../../lib/metrics/metrics.ts";
import { certificatesIn, type TlsMaterial } from "../../tls/index.ts";
import type { MemberTls } from "./member-tls.ts";
import { type ReloadedTlsSource, tlsParts } from "./tls-reloader.ts";

/** The certificate that limits the use of each file, by the value of the label `file`. */
type LimitingCertificates = Readonly<Record<"cert" | "client-cert" | "ca", X509Certificate | undefined>>;

/** Declares the metrics. Each scrape reports the files that are in use, so it follows a reload. */
export function declareCertificateMetrics(metrics: Metrics, tls: Pick<MemberTls, "client" | "peer">): void {
  const sources = (["client", "peer"] as const).flatMap((side) => {
    const source = tls[side];
    return source === undefined ? [] : [{ side, source }];
  });
  const summaries = new WeakMap<TlsMaterial, { certificates: LimitingCertificates; listHash: number }>();
  const summaryOf = ({ material }: ReloadedTlsSource) => {
    const summary = summaries.get(material) ?? {
      certificates: limitingCertificates(material),
      listHash: revocationListHash(material),
    };
    summaries.set(material, summary);
    return summary;
  };
  const samplesOf = (field: "validFrom" | "validTo"): Sample[] =>
    sources.flatMap(({ side, source }) =>
      Object.entries(summaryOf(source).certificates).flatMap(([file, certificate]) =>
        certificate ? [{ labels: { side, file }, value: Date.parse(certificate[field]) / 1e3 }] : [],
      ),
    );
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
  metrics.gaugeFrom(
    "metastore_tls_reload_failed",
    "1 if a changed TLS file is unusable and its previous contents are still in use, otherwise 0. The file is cert (any certificate or key of the member), ca or crl.",
    () =>
      sources.flatMap(({ side, source }) =>
        tlsParts.map((file) => ({ labels: { side, file }, value: Number(source.failedParts.has(file)) })),
      ),
    ["side", "file"],
  );
  metrics.gaugeFrom(
    "metastore_tls_revocation_list_hash",
    "A hash of the serial numbers in the revocation list in use, or 0 without a list. It should be equal on all members.",
    () => sources.map(({ side, source }) => ({ labels: { side }, value: summaryOf(source).listHash })),
    ["side"],
  );
  metrics.gaugeFrom(
    "metastore_tls_revoked_certificates",
    "Number of certificates in the revocation list in use.",
    () =>
      sources.map(({ side, source }) => ({ labels: { side }, value: source.material.revoked?.size ?? 0 })),
    ["side"],
  );
}

/** Returns 48 bits of a hash, which a sample holds exactly. The encoding, order and dates of the list do not affect it. */
function revocationListHash({ revoked }: TlsMaterial): number {
  if (revoked === undefined) return 0;
  return createHash("sha256")
    .update([...revoked].sort().join())
    .digest()
    .readUIntBE(0, 6);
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
