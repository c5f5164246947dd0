import { X509Certificate } from "node:crypto";
import { join } from "node:path";
import type { Clock } from "../../lib/clock.ts";
import { readWhole, writeFully } from "../../lib/fs/file-operations.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import type { Logger } from "../../lib/logger.ts";
import { generateCertificate } from "../../tls/index.ts";
import type { PairFiles } from "../config/index.ts";

const DAY_MS = 86_400_000;
const YEAR_MS = 365 * DAY_MS;
/** What is left to a certificate that a start still takes. */
const LEFT_MS_MIN = 30 * DAY_MS;

export interface SelfSignedOptions {
  /** The flag that asks for it, for messages. */
  readonly flag: string;
  /** Where the files are, as etcd has them: DATA-DIR/fixtures/client or peer. */
  readonly folder: string;
  readonly hosts: readonly string[];
  readonly years: number;
  readonly fs: Fs;
  readonly clock: Clock;
  readonly log: Logger;
}

/** The self-signed certificate in `folder`; makes one where there is none, or little of its time is left. Rejects with the errors of Fs. */
export async function selfSignedPair(options: SelfSignedOptions): Promise<PairFiles> {
  const { flag, folder, hosts, years, fs, clock, log } = options;
  const pair = {
    cert: { flag, path: join(folder, "cert.pem") },
    key: { flag, path: join(folder, "key.pem") },
  };
  const startWallMs = clock.wallMs();
  if (await isGoodAt(startWallMs + LEFT_MS_MIN, fs, pair)) return pair;
  const endWallMs = startWallMs + years * YEAR_MS;
  const made = await generateCertificate({ name: "MetaStore", hosts, startWallMs, endWallMs });
  await fs.createDirectory(folder);
  await replace(fs, pair.key.path, made.key);
  await replace(fs, pair.cert.path, made.cert);
  log.warn("made a self-signed certificate: traffic is encrypted, but nobody can tell with whom he speaks", {
    ...{ flag, path: pair.cert.path, until: new Date(endWallMs).toISOString() },
  });
  return pair;
}

async function isGoodAt(wallMs: number, fs: Fs, { cert, key }: PairFiles): Promise<boolean> {
  if ((await fs.stat(cert.path)) === undefined || (await fs.stat(key.path)) === undefined) return false;
  return Date.parse(new X509Certificate(await readWhole(fs, cert.path)).validTo) > wallMs;
}

async function replace(fs: Fs, path: string, text: string): Promise<void> {
  await fs.removeTree(path);
  const file = await fs.open(path, { access: "create" });
  try {
    await writeFully(file, [Buffer.from(text)], 0);
  } finally {
    await file.close();
  }
}
