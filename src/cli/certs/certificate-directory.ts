import { createPrivateKey, X509Certificate } from "node:crypto";
import { link, lstat, readFile, rename, rm, writeFile } from "node:fs/promises";
import { isIP } from "node:net";
import { join } from "node:path";
import { UsageError } from "../../lib/errors.ts";
import { NodeFs } from "../../lib/fs/fs.ts";
import { type CertifiedKey, certificatesIn, makeCertificate } from "../../tls/index.ts";

const DAY_MS = 86_400_000;
const AUTHORITY_DAYS = 3_650;
/** The clocks of other computers may be behind. */
const BACKDATED_MS = 3_600_000;
const HOST_PATTERN = /^(\*\.)?[a-z\d]([-a-z\d]*[a-z\d])?(\.[a-z\d]([-a-z\d]*[a-z\d])?)*$/i;

/** Whom a certificate is for. */
export interface CertificateOwner {
  /** Its common name, and that of its files. */
  readonly name: string;
  /** Empty: a client's. */
  readonly hosts: readonly string[];
}

export interface MadeCertificate extends CertificateOwner {
  readonly certPath: string;
  readonly keyPath: string;
  readonly endsWallMs: number;
}

export interface CertificateFolder {
  readonly folder: string;
  readonly days: number;
  /** Members' and clients' certificates that are there may go; the authority's never does. */
  readonly isOverwriting: boolean;
}

/** Reads "NAME=HOST,HOST" or "NAME". Throws UsageError. */
export function parseOwner(text: string): CertificateOwner {
  const [name = "", ...rest] = text.split("=");
  const hosts = rest
    .join("=")
    .split(",")
    .filter((host) => host !== "");
  if (!/^[\w][\w.@-]*$/.test(name) || name === "ca" || name === "peer-ca") {
    throw new UsageError(
      `${JSON.stringify(name)} cannot name a certificate and its file`,
      "write NAME=HOST with a NAME of letters, digits, dots and dashes, other than ca and peer-ca",
    );
  }
  const wrong = hosts.find((host) => isIP(host) === 0 && !HOST_PATTERN.test(host));
  if (wrong !== undefined) {
    throw new UsageError(
      `${JSON.stringify(wrong)} is neither an address nor a host name`,
      `write it without scheme and port: ${name}=10.0.0.1,host.example`,
    );
  }
  return { name, hosts };
}

export interface MadeAuthority extends MadeCertificate {
  readonly isNew: boolean;
}

/** A certificate with its key, and the files that they belong in. */
type Issued<Made> = { readonly place: Made; readonly pair: CertifiedKey };

/**
 * Creates the certificates of `owners`. Every owner gets NAME.pem, signed by the client CA in ca.pem. A member also gets NAME-peer.pem,
 * signed by the peer CA in peer-ca.pem, so that no client certificate is valid on a peer port. A missing CA is created.
 *
 * @throws UsageError, before anything is written, if a file would be overwritten or a CA cannot sign.
 */
export async function makeCertificates(
  owners: readonly CertificateOwner[],
  { folder, days, isOverwriting }: CertificateFolder,
): Promise<{
  readonly authority: MadeAuthority;
  /** Undefined if none of the owners is a member. */
  readonly peerAuthority: MadeAuthority | undefined;
  readonly made: MadeCertificate[];
}> {
  const members = owners.filter(({ hosts }) => hosts.length > 0);
  const files = [...owners.map(({ name }) => name), ...members.map(({ name }) => `${name}-peer`)];
  refuseTwins(files);
  if (!isOverwriting) await refuseTaken(files.flatMap((file) => Object.values(pathsOf(folder, file))));
  const clientCa = await openAuthority(folder, "ca", "MetaStore client CA");
  const peerCa =
    members.length === 0 ? undefined : await openAuthority(folder, "peer-ca", "MetaStore peer CA");
  const issue = async (
    owner: CertificateOwner,
    file: string,
    ca: Issued<MadeAuthority>,
  ): Promise<Issued<MadeCertificate>> => {
    const endWallMs = Math.min(Date.now() + days * DAY_MS, ca.place.endsWallMs);
    const pair = await makeCertificate({
      ...owner,
      startWallMs: Date.now() - BACKDATED_MS,
      endWallMs,
      authority: ca.pair,
    });
    return { pair, place: { ...owner, ...pathsOf(folder, file), endsWallMs: endWallMs } };
  };
  const issued: Issued<MadeCertificate>[] = [];
  for (const owner of owners) {
    issued.push(await issue(owner, owner.name, clientCa));
    if (peerCa !== undefined && members.includes(owner))
      issued.push(await issue(owner, `${owner.name}-peer`, peerCa));
  }
  await makeFolder(folder);
  for (const ca of [clientCa, peerCa]) if (ca?.place.isNew) await writePair(ca.place, ca.pair, false);
  for (const { place, pair } of issued) await writePair(place, pair, isOverwriting);
  return { authority: clientCa.place, peerAuthority: peerCa?.place, made: issued.map(({ place }) => place) };
}

function pathsOf(folder: string, file: string): { certPath: string; keyPath: string } {
  return { certPath: join(folder, `${file}.pem`), keyPath: join(folder, `${file}.key`) };
}

/** Reads the CA in `file`.pem and `file`.key, or creates one in memory if neither exists. */
async function openAuthority(folder: string, file: string, name: string): Promise<Issued<MadeAuthority>> {
  const paths = pathsOf(folder, file);
  const found = await readAuthority(paths.certPath, paths.keyPath);
  const validity = {
    startWallMs: Date.now() - BACKDATED_MS,
    endWallMs: Date.now() + AUTHORITY_DAYS * DAY_MS,
  };
  const pair = found ?? (await makeCertificate({ name, hosts: [], isAuthority: true, ...validity }));
  return {
    pair,
    place: { name, hosts: [], ...paths, endsWallMs: endOf(pair.cert), isNew: found === undefined },
  };
}

async function makeFolder(folder: string): Promise<void> {
  await new NodeFs().createDirectory(folder).catch(({ message }: Error) => {
    throw new UsageError(`cannot make the directory: ${message}`, "name another one with --dir");
  });
}

/** Of two that have a name, and so a file, the last would be left. */
function refuseTwins(names: readonly string[]): void {
  const twice = names.find((name, index) => names.indexOf(name) !== index);
  if (twice === undefined) return;
  throw new UsageError(`${twice} is named twice`, `write its hosts with commas between: ${twice}=HOST,HOST`);
}

async function refuseTaken(paths: readonly string[]): Promise<void> {
  for (const path of paths) {
    if (!(await exists(path))) continue;
    throw new UsageError(
      `${path} is there already`,
      "add --overwrite to replace it, or --dir with another directory",
    );
  }
}

/** Undefined: there is none. */
async function readAuthority(certPath: string, keyPath: string): Promise<CertifiedKey | undefined> {
  const [hasCert, hasKey] = [await exists(certPath), await exists(keyPath)];
  if (!hasCert && !hasKey) return undefined;
  if (!hasCert || !hasKey) {
    throw new UsageError(
      `${hasCert ? keyPath : certPath} is missing: the authority cannot sign`,
      `put it beside ${hasCert ? certPath : keyPath}, or begin in another directory with --dir`,
    );
  }
  const { cert, key } = await findPair(certPath, keyPath);
  if (cert === undefined) {
    throw new UsageError(`${keyPath} is not the key of ${certPath}`, "begin in another directory with --dir");
  }
  if (endOf(cert) > Date.now()) return { cert, key };
  throw new UsageError(
    `the authority in ${certPath} has ended`,
    "make a new one in another directory with --dir",
  );
}

/** The certificate of a file that the key in the other is for: while an authority is replaced the old one is beside the new one. */
async function findPair(
  certPath: string,
  keyPath: string,
): Promise<{ cert: string | undefined; key: string }> {
  try {
    const key = await readFile(keyPath, "utf8");
    const own = createPrivateKey(key);
    const certs = certificatesIn(await readFile(certPath));
    return { key, cert: certs.find((each) => new X509Certificate(each).checkPrivateKey(own)) };
  } catch (error) {
    throw new UsageError(
      `the authority in ${certPath} and ${keyPath} cannot be read: ${(error as Error).message}`,
      "look at the two files, or begin in another directory with --dir",
    );
  }
}

function endOf(cert: string): number {
  return Date.parse(new X509Certificate(cert).validTo);
}

/** A link counts whose file is away, as on a disk that is in a drawer: it is somebody's key. */
function exists(path: string): Promise<boolean> {
  return lstat(path).then(
    () => true,
    () => false,
  );
}

/**
 * The key first: a member that looks meanwhile waits until the two belong together. The certificate is ready by then: on a full disk
 * a key would be left without one, and an authority that cannot sign. A certificate that cannot be replaced keeps its key.
 */
async function writePair(
  { certPath, keyPath }: Pick<MadeCertificate, "certPath" | "keyPath">,
  { cert, key }: CertifiedKey,
  isOverwriting: boolean,
): Promise<void> {
  const certDraft = `${certPath}.new-${process.pid}`;
  const keyDraft = `${keyPath}.new-${process.pid}`;
  const formerKey = `${keyPath}.old-${process.pid}`;
  const isNew = !(isOverwriting && (await exists(keyPath)));
  // Where there are no links it is replaced all the same.
  if (!isNew) await link(keyPath, formerKey).catch(() => undefined);
  if (!isOverwriting) await reserve(keyPath);
  try {
    await writeFile(certDraft, cert, { mode: 0o644, flag: "wx" });
    await writeFile(keyDraft, key, { mode: 0o600, flag: "wx" });
    await rename(keyDraft, keyPath);
    await rename(certDraft, certPath);
  } catch (error) {
    if (!isNew) await rename(formerKey, keyPath).catch(() => undefined);
    for (const path of [certDraft, keyDraft, ...(isNew ? [keyPath] : [])]) await rm(path, { force: true });
    throw error;
  } finally {
    await rm(formerKey, { force: true });
  }
}

/** Another one may have looked for it at the same time, and has signed by its own. */
async function reserve(path: string): Promise<void> {
  await writeFile(path, "", { mode: 0o600, flag: "wx" }).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "EEXIST") throw error;
    throw new UsageError(`${path} was made by somebody else meanwhile`, "look at it, and run this again");
  });
}
