import { X509Certificate } from "node:crypto";
import type { Clock, Timer } from "../../lib/clock.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import type { Logger } from "../../lib/logger.ts";
import {
  closeRejectedConnections,
  type TlsMaterial,
  type TlsRules,
  type TlsSource,
} from "../../tls/index.ts";
import { type GivenTlsFiles, loadTlsFiles, type TlsContents, tlsMaterialOf } from "./tls-files.ts";

const LOOK_MS = 1_000;
const DAY_MS = 86_400_000;
/** The log speaks of a certificate's end so long before. */
const NOTICE_MS = 30 * DAY_MS;

export interface WatchedTlsOptions {
  readonly files: GivenTlsFiles;
  readonly rules: TlsRules;
  readonly fs: Fs;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * Certificates, keys, authorities and lists of revoked ones from files, taken anew within two seconds after these have changed. Files
 * that do not belong together, as while they are being replaced, change nothing: what was there before stays.
 */
export class WatchedTls implements TlsSource {
  readonly #options: WatchedTlsOptions;
  #material: TlsMaterial;
  /** What was taken, or refused, last. */
  #judged: TlsContents;
  /** What the last look has found. */
  #seen: TlsContents;
  #next: Timer | undefined;
  /** When the log is to speak of the end next. */
  #noticeWallMs: number;

  private constructor(options: WatchedTlsOptions, contents: TlsContents, material: TlsMaterial) {
    this.#options = options;
    this.#material = material;
    this.#judged = contents;
    this.#seen = contents;
    this.#noticeWallMs = this.#endWallMs - NOTICE_MS;
  }

  /** Throws UsageError, naming the flag, for files that cannot be used. */
  static async open(options: WatchedTlsOptions): Promise<WatchedTls> {
    const contents = await loadTlsFiles(options.fs, options.files);
    return new WatchedTls(options, contents, await tlsMaterialOf(options.files, contents));
  }

  get rules(): TlsRules {
    return this.#options.rules;
  }

  get material(): TlsMaterial {
    return this.#material;
  }

  /** Looks at the files from now on. */
  watch(): void {
    this.#next = this.#options.clock.after(LOOK_MS, () => {
      const looked = this.#next;
      void this.#look().then(() => {
        if (this.#next === looked) this.watch();
      });
    });
  }

  close(): void {
    this.#next?.cancel();
    this.#next = undefined;
  }

  get #endWallMs(): number {
    return Date.parse(new X509Certificate(this.#material.cert).validTo);
  }

  /** Once a day from then on: nobody can connect after that. */
  #warnOfEnd(): void {
    const { files, clock, log } = this.#options;
    const nowMs = clock.wallMs();
    if (nowMs < this.#noticeWallMs) return;
    this.#noticeWallMs = nowMs + DAY_MS;
    log.warn("a certificate ends soon, or has ended: replace its files, no restart is needed", {
      file: files.pair.cert.path,
      until: new Date(this.#endWallMs).toISOString(),
    });
  }

  async #look(): Promise<void> {
    const { fs, files, clock, log } = this.#options;
    this.#warnOfEnd();
    const contents = await loadTlsFiles(fs, files);
    // Somebody may be writing them: they count once two looks have found the same.
    const isSettled = isSame(contents, this.#seen);
    this.#seen = contents;
    if (!isSettled || isSame(contents, this.#judged)) return;
    this.#judged = contents;
    const paths = [...contents.keys()].join(",");
    const previous = this.#material;
    try {
      this.#material = await tlsMaterialOf(files, contents);
      this.#noticeWallMs = this.#endWallMs - NOTICE_MS;
      log.info("took new certificates for new connections", { files: paths });
    } catch (error) {
      log.warn("the files of certificates have changed and cannot be used; going on with those of before", {
        ...{ files: paths, error },
      });
    }
    const connections = await closeRejectedConnections(this, previous, clock);
    if (connections > 0)
      log.warn("closed connections that the new CA or CRL rejects", { files: paths, connections });
  }
}

function isSame(left: TlsContents, right: TlsContents): boolean {
  return [...left].every(([path, content]) => {
    const other = right.get(path);
    return content instanceof Buffer && other instanceof Buffer ? content.equals(other) : content === other;
  });
}
