/** The recorder's directory, with one folder for each timeline. It applies the retention and the size limit to all of them. */

import { dirname, join } from "node:path";
import type { Header } from "../client/index.ts";
import {
  ChangeDisk,
  type ChangeFile,
  type ChangeLogSettings,
  chooseMerge,
  Expiry,
  filesOverLimit,
  MERGED_PERIOD_SHARE,
  mergeFiles,
  NoSpaceError,
  readKeptLimits,
  redundantFiles,
  type SizeLimits,
  sizeLimitsOf,
  Thinner,
  urgentFiles,
} from "../history/change-files/index.ts";
import type { Clock } from "../lib/clock.ts";
import { createDirectoryDurably } from "../lib/fs/file-operations.ts";
import { DirectoryLocked, type Fs, type FsLock } from "../lib/fs/fs.ts";
import type { Logger } from "../lib/logger.ts";
import { hexId } from "../lib/text/format.ts";
import { recordFormat } from "./directory-format.ts";
import { Timeline } from "./timeline.ts";

/** Two segments of the write-ahead log of etcd, which may share the disk. */
const RESERVED_BYTES = 128 * 1024 * 1024;
const LOCK_NAME = "lock";
const LIMITS_NAME = "limits";

export interface RecordingOptions {
  readonly path: string;
  readonly settings: ChangeLogSettings;
  readonly fs: Fs;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Returns whether a recorder on this host has locked the directory that contains a timeline. */
export function isRecording({ directory }: Timeline, fs: Fs): Promise<boolean> {
  return fs.assertUnlocked(join(dirname(directory.path), LOCK_NAME)).then(
    () => false,
    (error) => error instanceof DirectoryLocked,
  );
}

export class Recording {
  /** Oldest first. Changes are added only to the last one. */
  timelines: Timeline[] = [];
  #options: RecordingOptions;
  readonly #disk: ChangeDisk;
  /** Set by `open`, which reads the retention. */
  #expiry!: Expiry;
  readonly #thinners = new WeakMap<Timeline, Thinner>();
  #lock: FsLock | undefined;

  constructor(options: RecordingOptions) {
    this.#options = options;
    this.#disk = new ChangeDisk(options.fs, options.clock);
  }

  /** The given settings. After `open`, they include the remembered ones. */
  get settings(): ChangeLogSettings {
    return this.#options.settings;
  }

  get #files(): ChangeFile[] {
    return this.timelines.flatMap(({ directory }) => directory.files);
  }

  get sizeBytes(): number {
    return this.timelines.reduce((sum, { directory }) => sum + directory.sizeBytes, 0);
  }

  /** @throws DirectoryLocked if another recorder uses the directory. */
  async open(): Promise<void> {
    const { fs, path, clock, log } = this.#options;
    // An existing directory keeps its mode, because others may use it. The folders of the timelines are private in any case.
    await createDirectoryDurably(fs, path);
    this.#lock = await fs.lock(join(path, LOCK_NAME));
    await recordFormat(fs, path);
    const { settings, save } = await readKeptLimits(fs, join(path, LIMITS_NAME), this.#options.settings, log);
    await save();
    this.#options = { ...this.#options, settings };
    this.#expiry = new Expiry(settings.retentionMs, clock, log);
    this.timelines = await Timeline.list(path, this.#disk, log);
    for (const timeline of this.timelines) await timeline.load();
  }

  async close(): Promise<void> {
    await this.#disk.close();
    await this.#lock?.release();
  }

  /** Begins a timeline after the revision of `header`. */
  async begin({ clusterId, revision }: Header): Promise<Timeline> {
    const { path, clock, log } = this.#options;
    // The names must keep their order even if the clock was set back.
    const timeMs = Math.max(clock.wallMs(), (this.timelines.at(-1)?.origin.timeMs ?? 0) + 1);
    const folder = join(path, `${String(timeMs).padStart(13, "0")}-${hexId(clusterId)}-${revision}`);
    await this.#disk.run((fs) => createDirectoryDurably(fs, folder));
    const timeline = new Timeline(folder, this.#disk, log);
    this.timelines.push(timeline);
    return timeline;
  }

  /**
   * Returns the size that a new file may have, in bytes. Rejects if the disk is nearly full, because etcd may need the rest and
   * still has the changes.
   */
  async assertFreeSpace(): Promise<number> {
    const { isDiskFull, addedFileBytes } = await this.#readLimits();
    if (isDiskFull) throw new NoSpaceError();
    return addedFileBytes;
  }

  async #readLimits(): Promise<SizeLimits> {
    const { path, settings } = this.#options;
    const totalBytes = await this.#disk.run((fs) => fs.totalBytes(path));
    const freeBytes = await this.#disk.run((fs) => fs.freeBytes(path));
    const space = {
      totalBytes,
      freeBytes,
      logBytes: this.sizeBytes,
      neededBytes: 0,
      reservedBytes: RESERVED_BYTES,
    };
    return sizeLimitsOf(settings, space, this.#files);
  }

  /** Merges some small files, or converts one of an earlier format. `pause` rejects to abandon that. */
  async merge(pause: () => Promise<void>): Promise<void> {
    const periodMsMax = MERGED_PERIOD_SHARE * this.#options.settings.retentionMs;
    for (const { directory } of this.timelines.toReversed()) {
      const inputs = chooseMerge(directory.files, periodMsMax);
      if (!inputs?.[0]) continue;
      if (!(await this.#readLimits()).isDiskFull) await mergeFiles(directory, inputs, inputs[0].from, pause);
      return;
    }
  }

  /** Deletes the files that are too old, and thins or deletes those that exceed the size limit. `pause` rejects to abandon that. */
  async removeUnwanted(pause: () => Promise<void>): Promise<void> {
    for (const { directory, start } of this.timelines) {
      await directory.remove(redundantFiles(directory.files));
      await start.expire(directory, this.#expiry);
    }
    let limits: SizeLimits;
    do {
      limits = await this.#readLimits();
      await this.#deleteOldest(urgentFiles, limits);
    } while (this.sizeBytes > limits.logBytes && (await this.#thinOneFile(limits, pause)));
    // The limits depend on the files, and one may have been added meanwhile.
    await this.#deleteOldest(filesOverLimit, await this.#readLimits());
    const [oldest, next] = this.timelines;
    if (next === undefined || !oldest?.directory.isEmpty) return;
    await this.#disk.run((fs) => fs.removeTree(oldest.directory.path));
    this.timelines.shift();
  }

  async #thinOneFile({ logBytes, addedFileBytes }: SizeLimits, pause: () => Promise<void>): Promise<boolean> {
    for (const timeline of this.timelines) {
      const thinner = this.#thinners.get(timeline) ?? new Thinner(timeline.directory, this.#options.log);
      this.#thinners.set(timeline, thinner);
      if (await thinner.thinOneFile(this.sizeBytes - logBytes, addedFileBytes, pause)) return true;
    }
    return false;
  }

  async #deleteOldest(select: typeof filesOverLimit, limits: SizeLimits): Promise<void> {
    const isCutShort = this.timelines.some(({ start }) => start.dropped.revision > start.revision);
    const excess = select(this.#files, limits);
    if (excess.length > 0 && !isCutShort)
      this.#options.log.warn("the files have reached their size limit, so the oldest are deleted early", {
        sizeLimitBytes: limits.logBytes,
      });
    for (const { id, directory, start } of this.timelines) {
      const unwanted = excess.filter(({ timelineId }) => timelineId === id);
      await start.discard(directory, unwanted);
    }
  }
}
