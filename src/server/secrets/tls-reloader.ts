/**
 * Reads and validates TLS files, and reloads them when they change, so that certificates can be rotated without a
 * restart. Reading is a separate step, so that contents can be compared before they are parsed.
 */

import { createPrivateKey, X509Certificate } from "node:crypto";
import { createSecureContext, type SecureContextOptions } from "node:tls";
import { isDeepStrictEqual } from "node:util";
import type { Clock, Timer } from "../../lib/clock.ts";
import { UsageError } from "../../lib/errors.ts";
import { readWhole } from "../../lib/fs/file-operations.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import type { Logger } from "../../lib/logger.ts";
import { toUtf8Pem } from "../../lib/text/decode-text.ts";
import {
  closeRejectedConnections,
  type KeyPair,
  readRevocationList,
  type TlsMaterial,
  type TlsRules,
  type TlsSource,
} from "../../tls/index.ts";
import type { NamedFile, PairFiles, TlsFiles } from "../config/index.ts";

const POLL_INTERVAL_MS = 1_000;
const DAY_MS = 86_400_000;
/** How long before a certificate expires the warnings start. */
const EXPIRY_WARNING_MS = 30 * DAY_MS;

export interface TlsReloaderOptions {
  readonly files: GivenTlsFiles;
  readonly rules: TlsRules;
  readonly fs: Fs;
  readonly clock: Clock;
  readonly log: Logger;
}

/** The parts of a TLS source that are reloaded independently: the member's certificates with their keys, the CA file and the CRL. */
export const tlsParts = ["cert", "ca", "crl"] as const;
export type TlsPart = (typeof tlsParts)[number];

/** A TLS source that reports whether it could load its current files. */
export interface ReloadedTlsSource extends TlsSource {
  /** The parts whose files are unusable, and whose previous contents are therefore still in use. */
  readonly failedParts: ReadonlySet<TlsPart>;
}

/**
 * Provides the current certificate, key, CA and CRL, and reloads them within about two seconds of a change.
 * If the files of a part are invalid or do not match, for example halfway through a rotation, its previous ones stay in
 * use. The other parts are still reloaded, so that a failed renewal cannot prevent a revocation.
 */
export class TlsReloader implements ReloadedTlsSource {
  readonly failedParts = new Set<TlsPart>();
  readonly #options: TlsReloaderOptions;
  #material: TlsMaterial;
  /**
   * The contents of the TLS files at the last attempt to load them, whether or not that attempt succeeded.
   */
  #lastProcessed: TlsContents;
  /** The contents of the TLS files when they were last checked for changes. */
  #lastPolled: TlsContents;
  #next: Timer | undefined;
  /** Wall-clock time at which to log the next warning that the TLS certificate is expiring. */
  #nextWarningWallMs: number;

  private constructor(options: TlsReloaderOptions, contents: TlsContents, material: TlsMaterial) {
    this.#options = options;
    this.#material = material;
    this.#lastProcessed = contents;
    this.#lastPolled = contents;
    this.#nextWarningWallMs = this.#expiryWallMs - EXPIRY_WARNING_MS;
  }

  /**
   * Loads the TLS files for the first time. If a file is unusable, throws a UsageError that names the flag
   * that specified it.
   *
   * @param known - The contents, by path, of files that are already read, or will be written before `watch` is called.
   */
  static async open(options: TlsReloaderOptions, known: TlsContents = new Map()): Promise<TlsReloader> {
    const contents = new Map([...(await loadTlsFiles(options.fs, options.files)), ...known]);
    return new TlsReloader(options, contents, await tlsMaterialOf(options.files, contents));
  }

  get rules(): TlsRules {
    return this.#options.rules;
  }

  get material(): TlsMaterial {
    return this.#material;
  }

  /** Starts checking the TLS files for changes once per second. */
  watch(): void {
    this.#next?.cancel();
    this.#next = this.#options.clock.after(POLL_INTERVAL_MS, () => {
      const timer = this.#next;
      void this.#poll().then(() => {
        if (this.#next === timer) this.watch();
      });
    });
  }

  close(): void {
    this.#next?.cancel();
    this.#next = undefined;
  }

  get #expiryWallMs(): number {
    return Date.parse(new X509Certificate(this.#material.cert).validTo);
  }

  /**
   * Logs a warning once a day, starting 30 days before the certificate expires. Clients and peers reject an
   * expired certificate.
   */
  #warnIfExpiring(): void {
    const { files, clock, log } = this.#options;
    const nowMs = clock.wallMs();
    if (nowMs < this.#nextWarningWallMs) return;
    this.#nextWarningWallMs = nowMs + DAY_MS;
    log.warn("TLS certificate expires soon or has expired; replace its files (no restart is needed)", {
      file: files.pair.cert.path,
      until: new Date(this.#expiryWallMs).toISOString(),
    });
  }

  async #poll(): Promise<void> {
    const { fs, files } = this.#options;
    this.#warnIfExpiring();
    const contents = await loadTlsFiles(fs, files);
    // The files may be half written, so wait until two consecutive polls find the same contents.
    const isSettled = isSame(pathsOf(files, tlsParts), contents, this.#lastPolled);
    this.#lastPolled = contents;
    if (!isSettled) return;
    const changed = tlsParts.filter((part) => !isSame(pathsOf(files, [part]), contents, this.#lastProcessed));
    this.#lastProcessed = contents;
    if (changed.length > 0) await this.#reload(changed, contents);
  }

  async #reload(parts: readonly TlsPart[], contents: TlsContents): Promise<void> {
    const { files, clock, log } = this.#options;
    const previous = this.#material;
    let material = previous;
    for (const part of parts) {
      try {
        material = { ...material, ...(await parsers[part](files, contents)) };
        this.failedParts.delete(part);
      } catch (error) {
        this.failedParts.add(part);
        log.warn("failed to reload the changed TLS files; keeping their previous contents", {
          files: pathsOf(files, [part]).join(","),
          error,
        });
      }
    }
    const loaded = parts.filter((part) => !this.failedParts.has(part));
    if (loaded.length === 0) return;
    this.#material = material;
    if (loaded.includes("cert")) this.#nextWarningWallMs = this.#expiryWallMs - EXPIRY_WARNING_MS;
    const paths = pathsOf(files, loaded).join(",");
    log.info("reloaded the TLS certificates; new connections use them", { files: paths });
    const connections = await closeRejectedConnections(this, previous, clock);
    if (connections > 0)
      log.warn("closed connections that the new CA or CRL rejects", { files: paths, connections });
  }
}

function isSame(paths: readonly string[], left: TlsContents, right: TlsContents): boolean {
  return paths.every((path) => isDeepStrictEqual(left.get(path), right.get(path)));
}

/** Returns the paths of the files that are configured for the given parts. */
function pathsOf({ pair, diallingPair, ca, crl }: GivenTlsFiles, parts: readonly TlsPart[]): string[] {
  const files = { cert: [pair.cert, pair.key, diallingPair?.cert, diallingPair?.key], ca: [ca], crl: [crl] };
  return [...new Set(parts.flatMap((part) => files[part]).flatMap((file) => file?.path ?? []))];
}

const pemHint = "Use a PEM certificate and its matching PEM private key, without a passphrase.";

/**
 * Paths of the TLS files for client or for peer connections. A certificate and key are always present, either
 * configured or self-signed.
 */
type GivenTlsFiles = TlsFiles & { readonly pair: PairFiles };

/**
 * Maps the path of each TLS file to its contents, or to an error message (a string) if the file could not be
 * read.
 */
type TlsContents = ReadonlyMap<string, Buffer | string>;

/**
 * Reads the configured certificate, key, CA and CRL files. Never rejects: a read error is recorded in the
 * result instead.
 */
export async function loadTlsFiles(fs: Fs, files: GivenTlsFiles): Promise<TlsContents> {
  const contents = new Map<string, Buffer | string>();
  for (const path of pathsOf(files, tlsParts)) {
    const content = readWhole(fs, path)
      .then((bytes) => toUtf8Pem(bytes, path))
      .catch((error: unknown) => (error instanceof Error ? error.message : String(error)));
    contents.set(path, await content);
  }
  return contents;
}

/**
 * Parses and validates the loaded TLS files. Throws UsageError if a file is unreadable or invalid, or if a
 * key does not match its certificate. The error names the flag that specified the file.
 */
export async function tlsMaterialOf(files: GivenTlsFiles, contents: TlsContents): Promise<TlsMaterial> {
  return {
    ...parsers.cert(files, contents),
    ...parsers.ca(files, contents),
    ...(await parsers.crl(files, contents)),
  };
}

/** For each part, the function that parses its files into its fields of the material. */
const parsers = {
  cert: ({ pair, diallingPair }: GivenTlsFiles, contents: TlsContents) => ({
    ...pairOf(pair, contents),
    dialling: diallingPair && pairOf(diallingPair, contents),
  }),
  ca: ({ ca }: GivenTlsFiles, contents: TlsContents) => ({ ca: ca && certificatesOf(ca, contents) }),
  crl: async ({ crl }: GivenTlsFiles, contents: TlsContents) => ({
    revoked: crl && (await revokedOf(crl, contents)),
  }),
};

function pairOf({ cert: certFile, key: keyFile }: PairFiles, contents: TlsContents): KeyPair {
  const cert = certificatesOf(certFile, contents);
  const key = bytesOf(keyFile, contents);
  assertUsable({ key }, `${keyFile.flag}: ${keyFile.path} does not contain a valid private key`);
  // OpenSSL accepts a key and a certificate of different types, and would fail only at the first handshake.
  if (!new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) {
    throw new UsageError(
      `${keyFile.flag}: ${keyFile.path} does not match the certificate ${certFile.path}`,
      pemHint,
    );
  }
  return { cert, key };
}

/**
 * Returns the contents of a certificate or CA file after checking that they parse. Without the check, Node
 * would silently ignore an invalid CA file and then reject every client.
 */
function certificatesOf(file: NamedFile, contents: TlsContents): Buffer {
  const cert = bytesOf(file, contents);
  assertUsable({ cert }, `${file.flag}: ${file.path} does not contain a valid certificate`);
  return cert;
}

async function revokedOf(file: NamedFile, contents: TlsContents): Promise<ReadonlySet<string>> {
  const list = bytesOf(file, contents);
  try {
    return await readRevocationList(list);
  } catch {
    throw new UsageError(
      `${file.flag}: ${file.path} does not contain a valid certificate revocation list`,
      "Use a CRL in PEM or DER format, such as the output of openssl ca -gencrl.",
    );
  }
}

function bytesOf({ flag, path }: NamedFile, contents: TlsContents): Buffer {
  const content = contents.get(path);
  if (content instanceof Buffer) return content;
  throw new UsageError(`${flag}: ${content}`, "Check that the file exists and that this user can read it.");
}

function assertUsable(options: SecureContextOptions, message: string): void {
  try {
    createSecureContext(options);
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    throw new UsageError(`${message} (${reason})`, pemHint);
  }
}
