/**
 * The check of `metastore doctor` for expiring and unusable certificates. It examines what the members present
 * on their client and peer URLs, the user's client certificate, and the CAs that signed the members' certificates.
 */

import { X509Certificate } from "node:crypto";
import { access, readFile } from "node:fs/promises";
import { join } from "node:path";
import { type Endpoint, parseEndpoints } from "../../client/index.ts";
import { docsPointer } from "../../lib/docs-pointer.ts";
import { countText } from "../../lib/text/format.ts";
import { plainText } from "../../monitor/index.ts";
import { certificatesIn } from "../../tls/index.ts";
import { addressOf, diagnoseHandshake } from "../framework/errors/connection-diagnosis.ts";
import { probeTls } from "../framework/errors/connection-probe.ts";
import { parseOwner } from "../framework/input/certificate-owner.ts";
import { summarize } from "../framework/output/certificate-summary.ts";
import type { ListedMember, Tools } from "./examination.ts";
import type { Finding, Outcome, Step } from "./finding.ts";

const dayMs = 86_400_000;
/** How long before its expiry a certificate is reported. The members log a warning for the same period. */
const warningMs = 30 * dayMs;

/** An address that serves TLS. */
interface Listener {
  readonly address: Endpoint;
  readonly member?: string;
  readonly isPeer?: boolean;
}

/** A certificate, and where it was found. */
interface Found {
  readonly certificate: X509Certificate;
  /**
   * The words that name the certificate at the start of a `doctor` message, such as "The server certificate
   * of member n1 at n1:2379".
   */
  readonly subject: string;
  readonly listener?: Listener;
}

/** Checks the certificates of `members`, or those at the user's endpoints if no member is known. */
export async function checkCertificates(tools: Tools, members: readonly ListedMember[]): Promise<Outcome[]> {
  const listeners = listenersOf(tools, members);
  if (listeners.length === 0) return [{ notApplicable: "no address uses TLS" }];
  const probes = await Promise.all(listeners.map((listener) => probe(listener, tools)));
  const served = probes.flatMap(({ found }) => found ?? []);
  const parse = (pem: string | Buffer | undefined): X509Certificate[] =>
    certificatesIn(Buffer.from(pem ?? "")).map((each) => new X509Certificate(each));
  const [own] = parse(tools.tls?.cert);
  // A CA file can be a bundle of many CAs, of which only those in use matter.
  const cas = parse(tools.tls?.ca).filter((ca) =>
    served.some(({ certificate }) => isSignedBy(certificate, ca) && !certificate.raw.equals(ca.raw)),
  );
  const all: Found[] = [
    ...served,
    ...(own === undefined ? [] : [{ certificate: own, subject: "The client certificate of this command" }]),
    ...cas.map((certificate) => ({
      certificate,
      subject: `The CA certificate "${plainText(summarize(certificate).name)}"`,
    })),
  ];
  const findings = await Promise.all(all.map((found) => checkValidity(found, tools)));
  return [...findings.flat(), ...probes.flatMap(({ outcome }) => outcome ?? [])];
}

function listenersOf({ endpoints, tls }: Tools, members: readonly ListedMember[]): Listener[] {
  const all: Listener[] = members.length === 0 ? endpoints.map((address) => ({ address })) : [];
  for (const { label: member, address, peerUrls, clientUrls } of members) {
    if (address !== undefined) all.push({ address, member });
    if (clientUrls.length === 0) continue;
    for (const url of peerUrls.filter((each) => /^https:\/\/[\w.:[\]-]+$/.test(each)))
      all.push({ address: parseEndpoints(url)[0]!, member, isPeer: true });
  }
  return all.filter(({ address }) => address.secure ?? tls !== undefined);
}

/** Reads a listener's certificate, and reports a failed handshake unless the validity period explains it. */
async function probe(
  listener: Listener,
  tools: Tools,
): Promise<{ found?: Found | undefined; outcome?: Outcome }> {
  const { address, member, isPeer } = listener;
  const place = member === undefined ? address.name : `member ${member} at ${address.name}`;
  // The user's CA and certificate do not apply to a peer port, so only the dates are checked there.
  const handshake = await tools.deadline.race(
    isPeer ? probeTls(addressOf(address), undefined, "http/1.1") : probeTls(addressOf(address), tools.tls),
  );
  const raw: Buffer | undefined = handshake?.certificate?.raw;
  const subject = `The ${isPeer ? "peer" : "server"} certificate of ${place}`;
  const found = raw && { certificate: new X509Certificate(raw), subject, listener };
  const isDated = found !== undefined && invalidPeriodText(found.certificate) !== undefined;
  const diagnosis = handshake && !isPeer && !isDated ? diagnoseHandshake(handshake, tools.tls) : undefined;
  if (diagnosis?.why !== undefined) {
    const message = plainText(`TLS connections to ${place} fail, because ${diagnosis.why}.`);
    const hint = diagnosis.hint ?? "check the certificates";
    const fix = [{ text: `${hint.charAt(0).toUpperCase()}${hint.slice(1)}.` }];
    return { found, outcome: { id: "certificate-unusable", member, message, fix } };
  }
  return found ? { found } : { outcome: { notChecked: `no TLS handshake with ${place} completed` } };
}

function timeText(time: string): string {
  return `${new Date(time).toISOString().slice(0, 16).replace("T", " ")} UTC`;
}

function invalidPeriodText({ validFrom, validTo }: X509Certificate): string | undefined {
  if (Date.parse(validTo) <= Date.now()) return `expired at ${timeText(validTo)}`;
  return Date.parse(validFrom) > Date.now() ? `is not valid before ${timeText(validFrom)}` : undefined;
}

async function checkValidity(found: Found, tools: Tools): Promise<Finding[]> {
  const { certificate, subject, listener } = found;
  const invalid = invalidPeriodText(certificate);
  const leftMs = Date.parse(certificate.validTo) - Date.now();
  if (invalid === undefined && leftMs > warningMs) return [];
  const common = { member: listener?.member, fix: await renewalSteps(found, tools) };
  if (invalid !== undefined)
    return [
      { id: "certificate-unusable", ...common, message: `${subject} ${invalid}, so new connections fail.` },
    ];
  const left = leftMs < dayMs ? "less than a day" : countText(Math.floor(leftMs / dayMs), "day");
  const message = `${subject} expires in ${left}, at ${timeText(certificate.validTo)}. New connections then fail.`;
  return [{ id: "certificate-expiring", ...common, message }];
}

async function renewalSteps({ certificate, listener }: Found, { commands }: Tools): Promise<Step[]> {
  if (certificate.ca && listener === undefined)
    return [
      { text: `Replace the CA as described in ${docsPointer("operations/tls.md", "Rotate the CAs")}.` },
    ];
  const { name, hosts } = summarize(certificate);
  const owner = hosts.length === 0 ? name : `${name}=${hosts.join(",")}`;
  const { caDirectory } = commands;
  const install =
    listener === undefined
      ? "Use the new certificate and key wherever the old ones are used."
      : "Copy the new certificates and keys over the member's files. The member reloads them without a restart.";
  if (
    caDirectory === undefined ||
    !(await canRenew(certificate, owner, caDirectory, listener?.isPeer ? "peer-ca" : "ca"))
  )
    return [
      {
        text: `Issue a new certificate from the same CA; see ${docsPointer("operations/tls.md", "Renew certificates")}. ${install}`,
      },
    ];
  const command = commands.local(["cert init", owner, ["--overwrite"], ["--dir", caDirectory]]);
  return [{ text: "Renew the certificate.", command }, { text: install }];
}

/**
 * Returns whether `cert init` can renew a certificate with the CA files in `directory`. The directory must
 * hold the certificate and key of the CA that signed it, and that CA must not be about to expire.
 */
async function canRenew(
  certificate: X509Certificate,
  owner: string,
  directory: string,
  caName: string,
): Promise<boolean> {
  try {
    parseOwner(owner);
    await access(join(directory, `${caName}.key`));
    const ca = new X509Certificate(await readFile(join(directory, `${caName}.pem`)));
    return isSignedBy(certificate, ca) && Date.parse(ca.validTo) - Date.now() > warningMs;
  } catch {
    return false;
  }
}

function isSignedBy(certificate: X509Certificate, ca: X509Certificate): boolean {
  return certificate.issuer === ca.subject && certificate.verify(ca.publicKey);
}
