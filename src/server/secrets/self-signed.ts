/** Generates and stores the self-signed certificates of --auto-tls and --peer-auto-tls. */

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
/** Minimum remaining validity for a stored certificate to be reused at startup. */
const VALIDITY_LEFT_MS_MIN = 30 * DAY_MS;

export interface SelfSignedOptions {
  /**
   * The flag that asked for a self-signed certificate (--auto-tls or --peer-auto-tls). Used in error
   * messages.
   */
  readonly flag: string;
  /**
   * Directory in which the generated certificate and key are stored: DATA-DIR/fixtures/client or
   * DATA-DIR/fixtures/peer, as in etcd.
   */
  readonly folder: string;
  readonly hosts: readonly string[];
  readonly years: number;
  readonly fs: Fs;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * Returns the paths of the self-signed certificate and key in `folder`. Generates a new pair if either file
 * is missing or the certificate expires within 30 days. File system errors propagate.
 */
export async function selfSignedPair(options: SelfSignedOptions): Promise<PairFiles> {
  const { flag, folder, hosts, years, fs, clock, log } = options;
  const pair = {
    cert: { flag, path: join(folder, "cert.pem") },
    key: { flag, path: join(folder, "key.pem") },
  };
  const startWallMs = clock.wallMs();
  if (await isValidAt(startWallMs + VALIDITY_LEFT_MS_MIN, fs, pair)) return pair;
  const endWallMs = startWallMs + years * YEAR_MS;
  const generated = await generateCertificate({ name: "MetaStore", hosts, startWallMs, endWallMs });
  await fs.createDirectory(folder);
  await replace(fs, pair.key.path, generated.key);
  await replace(fs, pair.cert.path, generated.cert);
  log.warn(
    "generated a self-signed certificate: traffic is encrypted, but this member's identity cannot be verified",
    {
      flag,
      path: pair.cert.path,
      until: new Date(endWallMs).toISOString(),
    },
  );
  return pair;
}

async function isValidAt(wallMs: number, fs: Fs, { cert, key }: PairFiles): Promise<boolean> {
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
