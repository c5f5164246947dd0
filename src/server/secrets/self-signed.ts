/** Generates and stores the self-signed certificates of --auto-tls and --peer-auto-tls. */

import { createPrivateKey, X509Certificate } from "node:crypto";
import { join } from "node:path";
import type { Clock } from "../../lib/clock.ts";
import { StorageFailure } from "../../lib/errors.ts";
import { createDirectoryDurably, readWhole, writeAtomically } from "../../lib/fs/file-operations.ts";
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

/** A self-signed certificate and its key. */
export interface SelfSignedPair {
  readonly pair: PairFiles;
  /** The contents of the two files by path. New files are not yet written. */
  readonly contents: ReadonlyMap<string, Buffer>;
  /** Writes the files if they are new. Throws StorageFailure. */
  save(): Promise<void>;
}

/**
 * Finds the self-signed certificate and key in `folder`. Generates a new pair in memory if the stored one is missing
 * or unusable, or expires within 30 days. Changes nothing, because the data directory is not locked yet.
 */
export async function selfSignedPair(options: SelfSignedOptions): Promise<SelfSignedPair> {
  const { flag, folder, hosts, years, fs, clock, log } = options;
  const pair = {
    cert: { flag, path: join(folder, "cert.pem") },
    key: { flag, path: join(folder, "key.pem") },
  };
  const startWallMs = clock.wallMs();
  const stored = await readPair(fs, pair).catch((error: Error) => {
    throw new StorageFailure(
      `${flag}: cannot read the generated certificate in ${folder}: ${error.message}`,
      "Check that this user can read the directory, and that the disk is healthy. To generate a new certificate, remove the directory.",
      { cause: error },
    );
  });
  if (stored !== undefined && isValidAt(startWallMs + VALIDITY_LEFT_MS_MIN, stored)) {
    const contents = new Map([
      [pair.key.path, stored.key],
      [pair.cert.path, stored.cert],
    ]);
    return { pair, contents, save: async () => {} };
  }
  const endWallMs = startWallMs + years * YEAR_MS;
  const { key, cert } = await generateCertificate({ name: "MetaStore", hosts, startWallMs, endWallMs });
  const contents = new Map([
    [pair.key.path, Buffer.from(key)],
    [pair.cert.path, Buffer.from(cert)],
  ]);
  const save = async (): Promise<void> => {
    try {
      await createDirectoryDurably(fs, folder);
      // A crash between the two files leaves a pair that does not match, which the next start replaces.
      for (const [path, content] of contents) await writeAtomically(fs, path, content);
    } catch (error) {
      throw new StorageFailure(
        `${flag}: cannot save the generated certificate in ${folder}: ${(error as Error).message}`,
        "Check that this user can write to the directory, and that the disk is healthy and has free space.",
        { cause: error },
      );
    }
    log.warn(
      "generated a self-signed certificate: traffic is encrypted, but this member's identity cannot be verified",
      {
        flag,
        path: pair.cert.path,
        until: new Date(endWallMs).toISOString(),
      },
    );
  };
  return { pair, contents, save };
}

async function readPair(
  fs: Fs,
  { cert, key }: PairFiles,
): Promise<{ cert: Buffer; key: Buffer } | undefined> {
  if ((await fs.stat(cert.path)) === undefined || (await fs.stat(key.path)) === undefined) return undefined;
  return { cert: await readWhole(fs, cert.path), key: await readWhole(fs, key.path) };
}

function isValidAt(wallMs: number, { cert, key }: { cert: Buffer; key: Buffer }): boolean {
  try {
    const certificate = new X509Certificate(cert);
    return certificate.checkPrivateKey(createPrivateKey(key)) && Date.parse(certificate.validTo) > wallMs;
  } catch {
    return false;
  }
}
