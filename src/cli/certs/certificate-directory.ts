/**
 * Creates the CAs, certificates and keys for `metastore cert init` and writes them to a directory as PEM
 * files.
 */

import { createPrivateKey, X509Certificate } from "node:crypto";
import { appendFile, link, lstat, readFile, rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { UsageError } from "../../lib/errors.ts";
import { createDirectoryDurably } from "../../lib/fs/file-operations.ts";
import { NodeFs } from "../../lib/fs/fs.ts";
import { LaterFormatError } from "../../lib/later-format.ts";
import { toUtf8Pem } from "../../lib/text/decode-text.ts";
import {
  type CertifiedKey,
  certificatesIn,
  generateCertificate,
  generateRevocationList,
} from "../../tls/index.ts";
import type { CertificateOwner } from "../framework/input/certificate-owner.ts";
import { CRL_FILE } from "./certificate-info.ts";

/** The number of the directory's layout, in the line "format=N" of `ISSUED_FILE`. A directory without that line has format 1. */
export const CERTIFICATES_FORMAT = 1;
/** The record of all certificates that were issued in a directory. Each other line has a serial number and a name. */
const ISSUED_FILE = "ca.issued";
/** The lines of `.gitignore` for the files that contain a private key. `cert export` writes the .p12 files. */
const KEY_PATTERNS = ["/*.key", "/*.p12"];
const DAY_MS = 86_400_000;
const CA_VALIDITY_DAYS = 3_650;
/** How far a new certificate's start time is backdated, in case the clocks of other hosts are behind. */
const BACKDATED_MS = 3_600_000;

export interface IssuedCertificate extends CertificateOwner {
  readonly certPath: string;
  readonly keyPath: string;
  readonly expiresWallMs: number;
}

export interface CertificateDirectoryOptions {
  readonly folder: string;
  readonly days: number;
  /** Whether existing member and client certificates may be replaced. A CA is never replaced. */
  readonly isOverwriting: boolean;
}

export interface IssuedCa extends IssuedCertificate {
  readonly isNew: boolean;
}

/** A certificate and its key, with the paths to write them to. */
type Issued<Made> = { readonly files: Made; readonly pair: CertifiedKey };

/**
 * Creates a certificate and a key for each member or client in `owners`, and writes them to `folder`. Every
 * owner gets NAME.pem, signed by the client CA in ca.pem. A member also gets NAME-peer.pem, signed by the
 * peer CA in peer-ca.pem, so that a peer port that trusts only this CA rejects client certificates. A CA is
 * created if it is needed and does not exist, and so is an empty revocation list.
 *
 * @throws UsageError if, for example, a name is repeated, a CA cannot sign, or a file exists and
 *   `isOverwriting` is false.
 */
export async function makeCertificates(
  owners: readonly CertificateOwner[],
  { folder, days, isOverwriting }: CertificateDirectoryOptions,
): Promise<{
  readonly ca: IssuedCa;
  /**
   * The CA that signs the members' peer certificates. Undefined if only client certificates were requested.
   */
  readonly peerCa: IssuedCa | undefined;
  readonly certificates: IssuedCertificate[];
}> {
  const members = owners.filter(({ hosts }) => hosts.length > 0);
  const files = [...owners.map(({ name }) => name), ...members.map(({ name }) => `${name}-peer`)];
  assertUniqueNames(files);
  const { hasFormat } = await readIssued(folder);
  if (!isOverwriting) await assertNotExisting(files.flatMap((file) => Object.values(pathsOf(folder, file))));
  const clientCa = await openCa(folder, "ca", "MetaStore client CA");
  const peerCa = members.length === 0 ? undefined : await openCa(folder, "peer-ca", "MetaStore peer CA");
  const issue = async (
    owner: CertificateOwner,
    file: string,
    ca: Issued<IssuedCa>,
  ): Promise<Issued<IssuedCertificate>> => {
    const endWallMs = Math.min(Date.now() + days * DAY_MS, ca.files.expiresWallMs);
    const pair = await generateCertificate({
      ...owner,
      isClientOnly: !members.includes(owner),
      startWallMs: Date.now() - BACKDATED_MS,
      endWallMs,
      issuer: ca.pair,
    });
    return { pair, files: { ...owner, ...pathsOf(folder, file), expiresWallMs: endWallMs } };
  };
  const issued: Issued<IssuedCertificate>[] = [];
  for (const owner of owners) {
    issued.push(await issue(owner, owner.name, clientCa));
    if (peerCa !== undefined && members.includes(owner))
      issued.push(await issue(owner, `${owner.name}-peer`, peerCa));
  }
  await createDirectory(folder);
  await ignoreKeysInGit(folder);
  for (const ca of [clientCa, peerCa]) if (ca?.files.isNew) await writePair(ca.files, ca.pair, false);
  if (!(await exists(join(folder, CRL_FILE))))
    await replaceRevocationList(folder, () => generateRevocationList(clientCa.pair));
  // Record the certificates first, so that none exists that cannot be revoked.
  const lines = issued.map(
    ({ files, pair }) => `${new X509Certificate(pair.cert).serialNumber} ${files.name}\n`,
  );
  if (!hasFormat) lines.unshift(`format=${CERTIFICATES_FORMAT}\n`);
  await appendFile(join(folder, ISSUED_FILE), lines.join(""), { flush: true });
  for (const { files, pair } of issued) await writePair(files, pair, isOverwriting);
  await new NodeFs().syncDirectory(folder);
  return { ca: clientCa.files, peerCa: peerCa?.files, certificates: issued.map(({ files }) => files) };
}

/** Returns the serial numbers of the certificates that `makeCertificates` has issued for `name` in `folder`. */
export async function issuedSerials(name: string, folder: string): Promise<string[]> {
  return (await readIssued(folder)).lines
    .map((line) => line.split(" "))
    .flatMap(([serial = "", owner]) => (owner === name ? [serial] : []));
}

/** Reads the record of a directory. Throws LaterFormatError if the directory needs a later release. */
async function readIssued(folder: string): Promise<{ lines: string[]; hasFormat: boolean }> {
  const path = join(folder, ISSUED_FILE);
  const lines = (await exists(path)) ? (await readFile(path, "utf8")).split(/\r?\n/) : [];
  const found = Number(lines.findLast((line) => line.startsWith("format="))?.slice("format=".length) ?? 0);
  if (found > CERTIFICATES_FORMAT)
    throw new LaterFormatError(folder, { kind: "certificate directory", found, known: CERTIFICATES_FORMAT });
  return { lines, hasFormat: found > 0 };
}

/**
 * Atomically replaces the revocation list in `folder` with the result of `generate`. The temporary file exists while
 * `generate` runs and serves as a lock, so that concurrent commands cannot drop each other's entries.
 *
 * @throws UsageError if the temporary file exists.
 */
export async function replaceRevocationList(folder: string, generate: () => Promise<Buffer>): Promise<void> {
  const path = join(folder, CRL_FILE);
  const tempPath = `${path}.new`;
  await writeFile(tempPath, "", { mode: 0o644, flag: "wx" }).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "EEXIST") throw error;
    throw new UsageError(
      `another process is changing ${path}`,
      `run this command again; if no other cert command is running, first delete ${tempPath}`,
    );
  });
  try {
    await writeFile(tempPath, await generate(), { flush: true });
    await rename(tempPath, path);
  } catch (error) {
    await rm(tempPath, { force: true });
    throw error;
  }
  await new NodeFs().syncDirectory(folder);
}

function pathsOf(folder: string, file: string): { certPath: string; keyPath: string } {
  return { certPath: join(folder, `${file}.pem`), keyPath: join(folder, `${file}.key`) };
}

/** Reads a CA's certificate and key from `folder`. If neither file exists, creates a CA in memory. */
async function openCa(folder: string, file: string, name: string): Promise<Issued<IssuedCa>> {
  const paths = pathsOf(folder, file);
  const found = await readCa(paths.certPath, paths.keyPath);
  const validity = {
    startWallMs: Date.now() - BACKDATED_MS,
    endWallMs: Date.now() + CA_VALIDITY_DAYS * DAY_MS,
  };
  const pair = found ?? (await generateCertificate({ name, hosts: [], isCa: true, ...validity }));
  return {
    pair,
    files: { name, hosts: [], ...paths, expiresWallMs: expiryOf(pair.cert), isNew: found === undefined },
  };
}

async function createDirectory(folder: string): Promise<void> {
  await createDirectoryDurably(new NodeFs(), folder).catch(({ message }: Error) => {
    throw new UsageError(`cannot create the directory: ${message}`, "choose another directory with --dir");
  });
}

/** Adds the missing patterns to the `.gitignore` of `folder`. The folder is often a project's, so other lines are kept. */
async function ignoreKeysInGit(folder: string): Promise<void> {
  const path = join(folder, ".gitignore");
  const text = (await exists(path)) ? await readFile(path, "utf8") : "";
  const missing = KEY_PATTERNS.filter((pattern) => !text.split(/\r?\n/).includes(pattern));
  if (missing.length === 0) return;
  const separator = text === "" ? "" : "\n";
  await appendFile(path, `${separator}# Private keys from "metastore cert"\n${missing.join("\n")}\n`);
}

/**
 * Throws if two requested certificates have the same name, because the second would overwrite the files of
 * the first.
 */
function assertUniqueNames(names: readonly string[]): void {
  const duplicate = names.find((name, index) => names.indexOf(name) !== index);
  if (duplicate === undefined) return;
  throw new UsageError(
    `${duplicate} is specified more than once`,
    `to give one member several hosts, separate them with commas: ${duplicate}=HOST,HOST`,
  );
}

async function assertNotExisting(paths: readonly string[]): Promise<void> {
  for (const path of paths) {
    if (!(await exists(path))) continue;
    throw new UsageError(
      `${path} already exists`,
      "add --overwrite to replace the existing certificate, or choose another directory with --dir",
    );
  }
}

/**
 * Reads a CA's certificate and key. Returns undefined if neither file exists.
 * @throws UsageError if only one file exists, a file is unreadable, the key does not match or the CA has
 *   expired.
 */
export async function readCa(certPath: string, keyPath: string): Promise<CertifiedKey | undefined> {
  const [hasCert, hasKey] = [await exists(certPath), await exists(keyPath)];
  if (!hasCert && !hasKey) return undefined;
  if (!hasCert || !hasKey) {
    throw new UsageError(
      `${hasCert ? keyPath : certPath} is missing, so the CA cannot sign certificates`,
      `put the missing file next to ${hasCert ? certPath : keyPath}, or create a new CA in another directory with --dir`,
    );
  }
  const { cert, key } = await findPair(certPath, keyPath);
  if (cert === undefined) {
    throw new UsageError(
      `the key ${keyPath} does not match the certificate ${certPath}`,
      "create a new CA in another directory with --dir",
    );
  }
  if (expiryOf(cert) > Date.now()) return { cert, key };
  throw new UsageError(
    `the CA certificate ${certPath} has expired`,
    "create a new CA in another directory with --dir",
  );
}

/**
 * Returns the key in `keyPath` and the certificate in `certPath` that matches it, if any. During a CA
 * rotation, `certPath` holds both the old and the new CA certificate.
 */
async function findPair(
  certPath: string,
  keyPath: string,
): Promise<{ cert: string | undefined; key: string }> {
  try {
    const key = toUtf8Pem(await readFile(keyPath), keyPath).toString();
    const own = createPrivateKey(key);
    const certs = certificatesIn(toUtf8Pem(await readFile(certPath), certPath));
    return { key, cert: certs.find((each) => new X509Certificate(each).checkPrivateKey(own)) };
  } catch (error) {
    throw new UsageError(
      `cannot read the CA from ${certPath} and ${keyPath}: ${(error as Error).message}`,
      "check the CA's certificate and key files, or create a new CA in another directory with --dir",
    );
  }
}

function expiryOf(cert: string): number {
  return Date.parse(new X509Certificate(cert).validTo);
}

/**
 * Returns whether the path exists. A dangling symlink counts, because it may point to a key on a disk that is
 * not mounted. A path that cannot be examined counts as missing.
 */
function exists(path: string): Promise<boolean> {
  return lstat(path).then(
    () => true,
    () => false,
  );
}

/**
 * Writes a certificate and its key through temporary files.
 *
 * Both temporary files are synced before either is renamed, so a full disk cannot leave a key without its
 * certificate. The key is renamed first, so the two files briefly do not match. If the certificate cannot be
 * replaced, the function tries to restore the old key.
 */
async function writePair(
  { certPath, keyPath }: Pick<IssuedCertificate, "certPath" | "keyPath">,
  { cert, key }: CertifiedKey,
  isOverwriting: boolean,
): Promise<void> {
  const certTempPath = `${certPath}.new-${process.pid}`;
  const keyTempPath = `${keyPath}.new-${process.pid}`;
  const formerKey = `${keyPath}.old-${process.pid}`;
  const isNew = !(isOverwriting && (await exists(keyPath)));
  // Keep a hard link to the old key for rollback. On a file system without hard links, continue without it.
  if (!isNew) await link(keyPath, formerKey).catch(() => undefined);
  if (!isOverwriting) await reserve(keyPath);
  try {
    await writeFile(certTempPath, cert, { mode: 0o644, flag: "wx", flush: true });
    await writeFile(keyTempPath, key, { mode: 0o600, flag: "wx", flush: true });
    await rename(keyTempPath, keyPath);
    await rename(certTempPath, certPath);
  } catch (error) {
    if (!isNew) await rename(formerKey, keyPath).catch(() => undefined);
    for (const path of [certTempPath, keyTempPath, ...(isNew ? [keyPath] : [])])
      await rm(path, { force: true });
    throw error;
  } finally {
    await rm(formerKey, { force: true });
  }
}

/**
 * Creates an empty key file, and fails if the file already exists. This keeps two concurrent runs of `cert
 * init` from each creating a CA and signing certificates with it.
 */
async function reserve(path: string): Promise<void> {
  await writeFile(path, "", { mode: 0o600, flag: "wx" }).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "EEXIST") throw error;
    throw new UsageError(
      `${path} was created by another process while this command was running`,
      "check the file that the other process created, then run this command again",
    );
  });
}
