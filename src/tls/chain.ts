/**
 * Checks the certificate chain of a connection against the current CA file and certificate revocation list
 * (CRL). DESIGN.md explains why OpenSSL does not do this.
 */

import { X509Certificate } from "node:crypto";
import { type DetailedPeerCertificate, rootCertificates } from "node:tls";
import { certificatesIn } from "./pem.ts";
import type { Trust } from "./source.ts";

/**
 * Maximum number of certificates that are read from the chain that the other side presents. This limits the
 * number of signature checks per connection.
 */
const CHAIN_LENGTH_MAX = 10;
/** Maximum number of accepted chains that are remembered for one CA file and CRL. */
const ACCEPTED_CHAINS_MAX = 1_024;

/**
 * The fingerprints of accepted chains, each with the time at which the first of its certificates expires. Parsing and
 * verifying a chain is slow, and a client usually opens many connections. A reload creates a new `Trust`.
 */
const acceptedChains = new WeakMap<Trust, Map<string, number>>();

/**
 * Checks a certificate that OpenSSL has already accepted against the current CA file and revocation list.
 * Returns the reason for rejecting it, or undefined if it is acceptable. This adds to OpenSSL's verification
 * and does not replace it.
 */
export function validateChain(certificate: DetailedPeerCertificate, trust: Trust): string | undefined {
  const accepted = acceptedChains.get(trust) ?? new Map<string, number>();
  acceptedChains.set(trust, accepted);
  const fingerprints = reportedChain(certificate)
    .map(({ fingerprint256 }) => fingerprint256)
    .join();
  if (Date.now() <= (accepted.get(fingerprints) ?? 0)) return undefined;
  const chain = verifiedChain(certificate, anchorsIn(trust.ca));
  const reason = rejectionOf(chain, trust);
  if (reason !== undefined) return reason;
  if (accepted.size >= ACCEPTED_CHAINS_MAX) accepted.clear();
  accepted.set(fingerprints, Math.min(...chain.map(({ validTo }) => Date.parse(validTo))));
  return undefined;
}

/** Returns the reason for rejecting a chain whose signatures are verified, or undefined if it is acceptable. */
function rejectionOf(chain: readonly X509Certificate[], { ca, revoked }: Trust): string | undefined {
  const anchors = anchorsIn(ca);
  // A self-signed root cannot be revoked, and its serial number may equal that of a certificate that it has issued.
  const canBeRevoked = (each: X509Certificate, depth: number) => depth === 0 || !each.verify(each.publicKey);
  const listed = chain.find((each, depth) => revoked?.has(each.serialNumber) && canBeRevoked(each, depth));
  if (listed !== undefined)
    return `transport: certificate serial ${listed.serialNumber.toLowerCase()} revoked`;
  // RFC 5280 forbids negative serial numbers, and the CRL's parser reads them as positive.
  const negative = chain.find(
    (each, depth) => each.serialNumber.startsWith("-") && canBeRevoked(each, depth),
  );
  if (revoked !== undefined && negative !== undefined)
    return `tls: certificate serial ${negative.serialNumber.toLowerCase()} is negative and cannot be checked against the revocation list; issue a new certificate`;
  if (chain.some((each) => anchors.some(({ raw }) => raw.equals(each.raw)))) return undefined;
  return "tls: failed to verify certificate: no valid chain to a trusted CA among the presented certificates";
}

/**
 * Returns the certificate followed by its direct and indirect issuers. An issuer is included only if it is
 * currently valid and its signature verifies.
 *
 * Node does not expose the chain that OpenSSL has verified. It only matches the presented certificates by
 * issuer name, so any issuer that it reports may be forged.
 */
function verifiedChain(
  certificate: DetailedPeerCertificate,
  anchors: readonly X509Certificate[],
): X509Certificate[] {
  const chain = [new X509Certificate(certificate.raw)];
  const candidates = new Set([...anchors, ...reportedIssuers(certificate)]);
  for (const subject of chain) {
    for (const candidate of candidates) {
      if (!isIssuer(candidate, subject)) continue;
      candidates.delete(candidate);
      chain.push(candidate);
    }
  }
  return chain;
}

/** Returns the CA certificates that Node reports as the issuers of `certificate`. They are not verified. */
export function reportedIssuers(certificate: DetailedPeerCertificate): X509Certificate[] {
  return reportedChain(certificate)
    .slice(1)
    .map(({ raw }) => new X509Certificate(raw))
    .filter(({ ca }) => ca);
}

function reportedChain(certificate: DetailedPeerCertificate): DetailedPeerCertificate[] {
  const chain = [certificate];
  for (let each = certificate; chain.length < CHAIN_LENGTH_MAX;) {
    const issuer: DetailedPeerCertificate | undefined = each.issuerCertificate;
    if (issuer === undefined || issuer === each) break;
    chain.push(issuer);
    each = issuer;
  }
  return chain;
}

function isIssuer(issuer: X509Certificate, subject: X509Certificate): boolean {
  if (!subject.checkIssued(issuer)) return false;
  // Use the system clock for the validity period, as OpenSSL does.
  const nowMs = Date.now();
  const isCurrent = Date.parse(issuer.validFrom) <= nowMs && nowMs <= Date.parse(issuer.validTo);
  return isCurrent && subject.verify(issuer.publicKey);
}

const parsedAnchors = new WeakMap<object, readonly X509Certificate[]>();

/** Returns the certificates of a CA file, or Node's default roots if `ca` is undefined. */
export function anchorsIn(ca: Buffer | undefined): readonly X509Certificate[] {
  const key = ca ?? rootCertificates;
  const anchors =
    parsedAnchors.get(key) ??
    (ca === undefined ? rootCertificates : certificatesIn(ca)).map((pem) => new X509Certificate(pem));
  parsedAnchors.set(key, anchors);
  return anchors;
}
