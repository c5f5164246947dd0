/** Reads certificates from files and formats them for `metastore cert status` and `metastore cert init`. */

import { X509Certificate } from "node:crypto";
import { readdir, readFile, stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { UsageError } from "../../lib/errors.ts";
import { toUtf8Pem } from "../../lib/text/decode-text.ts";
import { countText } from "../../lib/text/format.ts";
import { certificatesIn, incompatibilitiesOf, readRevocationList } from "../../tls/index.ts";
import { type CertificateSummary, summarize } from "../framework/output/certificate-summary.ts";
import type { JsonRecord } from "../framework/output/json-records.ts";

const DAY_MS = 86_400_000;
/** The revocation list of a directory. It covers the certificates of both CAs, because members compare only serial numbers. */
export const CRL_FILE = "ca.crl";
/** Paths of a member's self-signed certificates, relative to its data directory. */
const SELF_SIGNED_PATHS = ["fixtures/client/cert.pem", "fixtures/peer/cert.pem"];

/** Summary of one certificate in a PEM file. */
export interface CertificateInfo extends CertificateSummary {
  readonly path: string;
  readonly certificate: X509Certificate;
  /** Whether the revocation list in the directory of the file lists the certificate. */
  readonly isRevoked: boolean;
}

/**
 * Returns the certificates in a PEM file, a directory of PEM files, or a member's data directory.
 * @throws UsageError if the path or one of its certificate files cannot be read, if a certificate or the
 *   revocation list cannot be parsed, or if no certificate is found.
 */
export async function certificatesAt(path: string): Promise<CertificateInfo[]> {
  const files = await filesAt(path);
  const list = await revocationListIn(files.includes(path) ? dirname(path) : path);
  const found = (await Promise.all(files.map((file) => readCertificates(file, list?.serials)))).flat();
  if (found.length > 0) return found;
  throw new UsageError(
    `no certificate found in ${path}`,
    "specify a PEM file, or a directory that contains PEM files",
  );
}

/**
 * Reads the revocation list in `folder`. Returns undefined if there is none.
 * @throws UsageError if the list is unreadable or corrupt.
 */
export async function revocationListIn(
  folder: string,
): Promise<{ readonly contents: Buffer; readonly serials: ReadonlySet<string> } | undefined> {
  const path = join(folder, CRL_FILE);
  try {
    const contents = toUtf8Pem(await readFile(path), path);
    return { contents, serials: await readRevocationList(contents) };
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw new UsageError(
      `cannot read the revocation list ${path}: ${(error as Error).message}`,
      "replace the file with an intact copy, such as that of a member",
    );
  }
}

async function filesAt(path: string): Promise<string[]> {
  try {
    if (!(await stat(path)).isDirectory()) return [path];
    const names = (await readdir(path)).filter((name) => /\.(pem|crt|cert?)$/.test(name)).sort();
    const own = await Promise.all(
      SELF_SIGNED_PATHS.map((name) =>
        stat(join(path, name)).then(
          () => [name],
          () => [],
        ),
      ),
    );
    return [...names, ...own.flat()].map((name) => join(path, name));
  } catch (error) {
    throw new UsageError(`cannot read ${path}: ${(error as Error).message}`, "check the path");
  }
}

async function readCertificates(path: string, revoked?: ReadonlySet<string>): Promise<CertificateInfo[]> {
  const contents = await readFile(path).catch(({ message }: Error) => {
    throw new UsageError(
      `cannot read ${path}: ${message}`,
      "check that it is a file that this user may read",
    );
  });
  return certificatesIn(toUtf8Pem(contents, path)).map((pem) => {
    const certificate = parse(pem, path);
    const isRevoked = revoked?.has(certificate.serialNumber) ?? false;
    return { path, certificate, isRevoked, ...summarize(certificate) };
  });
}

function parse(pem: string, path: string): X509Certificate {
  try {
    return new X509Certificate(pem);
  } catch (error) {
    throw new UsageError(
      `${path} contains a corrupt certificate: ${(error as Error).message}`,
      "replace the file with a valid certificate, or move it out of the directory",
    );
  }
}

/** Returns the reasons why MetaStore rejects a certificate that etcd accepts. Its CA is looked up in `all`. */
export function certificateProblems(
  { certificate }: CertificateInfo,
  all: readonly CertificateInfo[],
): string[] {
  return incompatibilitiesOf(
    certificate,
    all.map((each) => each.certificate),
  );
}

export const certificateHeaders = ["FILE", "NAME", "HOSTS", "EXPIRES", "REMAINING"] as const;

export function certificateRow(
  { path, name, hosts, expiresWallMs, isRevoked }: CertificateInfo,
  wallMs: number,
): string[] {
  const days = Math.floor((expiresWallMs - wallMs) / DAY_MS);
  const left = expiresWallMs <= wallMs ? "expired" : countText(days, "day");
  const date = new Date(expiresWallMs).toISOString().slice(0, 10);
  return [path, name, hosts.join(",") || "-", date, isRevoked ? "revoked" : left];
}

export function certificateRecord({
  path,
  name,
  hosts,
  expiresWallMs,
  isRevoked,
}: CertificateInfo): JsonRecord {
  return { file: path, name, hosts: [...hosts], ends: new Date(expiresWallMs).toISOString(), isRevoked };
}
