/**
 * The archiver's local directory. It has a folder for each chain that is being written, with the position in the log and
 * the encrypted segments that wait for their upload.
 */

import { join } from "node:path";
import type { FollowPosition } from "../../codec/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { createDirectoryDurably, readWhole, writeAtomically } from "../../lib/fs/file-operations.ts";
import { DirectoryLocked, errorCode, type Fs, type FsLock } from "../../lib/fs/fs.ts";
import { LaterFormatError } from "../../lib/later-format.ts";
import { commandText, flagText } from "../../lib/text/command-text.ts";
import { upgradeSpool } from "../../migrations/tools/spool.ts";
import { stateDirectory } from "../framework/index.ts";
import type { ArchiverOptions } from "./archiver-context.ts";
import type { Timeline } from "./catalog.ts";
import { pointText } from "./choose-chain.ts";
import {
  type ChainObject,
  digestOf,
  FORMAT_VERSION,
  formatOfFolder,
  type Point,
  parseChainFolder,
  parseObject,
  type SealedObject,
} from "./format.ts";

/** The number of the layout of a chain's directory. In every format, the directory's name starts with "s", this number and a dot. */
export const SPOOL_FORMAT = 1;

/** Matches a chain's directory: the format, the hashes of the destination and of the recipients, and the chain's folder. */
const CHAIN_DIRECTORY = /^s\d+\.([0-9a-f]{12})\.([0-9a-f]{12})\.(.+)$/;
/** Matches a segment's file: the object's name, and the hash of its bytes. */
const SEGMENT_FILE = /^(segment-.+)\.([0-9a-f]{12})$/;
const STATE_FILE = "state";
/** Contains the size of the base. It exists once the base is in the store. */
const BASE_FILE = "base";

/** The end of a chain's last segment. */
export interface ChainState {
  readonly position: FollowPosition;
  /** The latest checkpoint. */
  readonly point: Point;
  /** The digest of the last segment, or the chain's secret if there is none. */
  readonly previous: string;
  /** The size of all entries, with an allowance for each, as a measure of the time that a replay takes. */
  readonly replayBytes: number;
  /** The timeline's secret, which a bridge needs. */
  readonly timelineSecret: string;
}

export type SpooledSegment = ChainObject<"segment"> & { readonly file: string };

/** Returns the spool for `destination` in the user's state directory. Throws UsageError if the user has none. */
export function defaultSpoolPath(destination: string): string {
  const state = stateDirectory(process.env);
  if (state !== undefined) return join(state, "archive", shortHash(destination));
  throw new UsageError(
    "there is no default for --spool, because neither XDG_STATE_HOME nor HOME is set",
    "Pass --spool with a directory that survives a restart.",
  );
}

/**
 * Returns a warning if the spool at `spoolPath` has segments of `timeline` that the archive lacks, or if it cannot be read.
 * Returns undefined if this host has no such directory. The spool is only listed, so its archiver may be running.
 */
export async function spoolWarning(
  fs: Fs,
  spoolPath: string,
  timeline: Timeline,
): Promise<string | undefined> {
  const storedIndex = Math.max(...timeline.map(({ lastIndex }) => lastIndex));
  const advice = `start ${commandText("archive run")} as before, with ${flagText("--spool", spoolPath)}. It uploads them even without a cluster. Then repeat this restore`;
  let newest: SpooledSegment | undefined;
  try {
    for (const name of await fs.readDirectory(spoolPath)) {
      assertReadable(spoolPath, name);
      const folder = timeline.find((chain) => name.endsWith(`.${chain.folder}`))?.folder;
      if (folder === undefined) continue;
      for (const file of await fs.readDirectory(join(spoolPath, name))) {
        const segment = segmentIn(folder, file, 0);
        if (segment !== undefined && segment.lastIndex > (newest?.lastIndex ?? storedIndex)) newest = segment;
      }
    }
  } catch (error) {
    if (errorCode(error) === "ENOENT") return undefined;
    return `cannot check whether the archiver's spool has newer writes: ${(error as Error).message}. If it contains segment files, ${advice}`;
  }
  return (
    newest &&
    `the archiver's spool on this host has writes that the archive lacks, up to ${pointText(newest.point)}. To keep them, ${advice}`
  );
}

export class Spool {
  /** The chains of this destination, oldest first. */
  readonly chains: SpooledChain[] = [];
  readonly #options: ArchiverOptions;
  readonly #destination: string;
  readonly #recipients: string;
  #lock: FsLock | undefined;

  constructor(options: ArchiverOptions) {
    const { destination, encryption } = options;
    this.#options = options;
    this.#destination = shortHash(destination);
    this.#recipients = shortHash(encryption.kind === "age" ? encryption.recipients.toSorted().join() : "");
  }

  get sizeBytes(): number {
    return this.chains.reduce((sum, chain) => sum + chain.sizeBytes, 0);
  }

  /** Locks and reads the directory. Throws UsageError if it cannot be used. */
  async open(): Promise<void> {
    const { fs, spoolPath, log } = this.#options;
    try {
      await this.#ensureLocked();
      for (const name of await fs.readDirectory(spoolPath)) assertReadable(spoolPath, name);
      await upgradeSpool(fs, spoolPath);
      for (const name of await fs.readDirectory(spoolPath)) {
        const [, destination, recipients, folder = ""] = CHAIN_DIRECTORY.exec(name) ?? [];
        if (parseChainFolder(folder) === undefined) continue;
        const path = join(spoolPath, name);
        if (destination === this.#destination) {
          const chain = new SpooledChain(fs, path, folder);
          await chain.load(recipients === this.#recipients);
          this.chains.push(chain);
        } else if ((await fs.readDirectory(path)).some((file) => SEGMENT_FILE.test(file))) {
          log.warn("the spool has segments for another destination, which are neither uploaded nor removed", {
            path,
          });
        }
      }
    } catch (error) {
      await this.close();
      if (error instanceof LaterFormatError) throw error;
      const hint = "Pass --spool with a writable directory that no other archiver uses.";
      if (error instanceof DirectoryLocked)
        throw new UsageError(`process ${error.pid} is already using the spool ${spoolPath}`, hint);
      throw new UsageError(`cannot use the spool ${spoolPath}: ${(error as Error).message}`, hint);
    }
    this.chains.sort((left, right) => (left.folder < right.folder ? -1 : 1));
  }

  async create(folder: string, state: ChainState): Promise<SpooledChain> {
    const { fs, spoolPath } = this.#options;
    await this.#ensureLocked();
    const path = join(spoolPath, `s${SPOOL_FORMAT}.${this.#destination}.${this.#recipients}.${folder}`);
    const chain = new SpooledChain(fs, path, folder);
    try {
      await createDirectoryDurably(fs, path);
      await chain.append(undefined, state);
    } catch (error) {
      await fs.removeTree(path);
      throw error;
    }
    this.chains.push(chain);
    return chain;
  }

  async remove(chain: SpooledChain): Promise<void> {
    // What a crash leaves of the directory must not look like a chain that can be continued.
    await this.#options.fs.removeTree(join(chain.path, STATE_FILE));
    await this.#options.fs.removeTree(chain.path);
    this.chains.splice(this.chains.indexOf(chain), 1);
  }

  async close(): Promise<void> {
    // A lock file that remains is stale once this process exits.
    await this.#lock?.release().catch(() => undefined);
  }

  /** Takes the lock, also if someone has deleted the directory in the meantime. */
  async #ensureLocked(): Promise<void> {
    const { fs, spoolPath } = this.#options;
    if (await this.#lock?.isHeld()) return;
    await this.close();
    await createDirectoryDurably(fs, spoolPath);
    this.#lock = await fs.lock(join(spoolPath, "lock"));
  }
}

export class SpooledChain {
  readonly path: string;
  readonly folder: string;
  /** The segments that wait for their upload, in log order. */
  readonly queue: SpooledSegment[] = [];
  sizeBytes = 0;
  /** Undefined if the chain cannot be continued, because the file is corrupt or the recipients have changed. */
  state: ChainState | undefined;
  /** Undefined until the base is in the store. */
  baseBytes: number | undefined;
  readonly #fs: Fs;

  constructor(fs: Fs, path: string, folder: string) {
    this.#fs = fs;
    this.path = path;
    this.folder = folder;
  }

  async load(hasSameRecipients: boolean): Promise<void> {
    const state = await this.#read<ChainState>(STATE_FILE);
    this.state = hasSameRecipients ? state : undefined;
    this.baseBytes = await this.#read<number>(BASE_FILE);
    for (const file of await this.#fs.readDirectory(this.path)) {
      const path = join(this.path, file);
      const segment = segmentIn(this.folder, file, (await this.#fs.stat(path))?.sizeBytes ?? 0);
      if (segment === undefined) continue;
      // A segment that the state does not include was never uploaded, and its entries will be received again.
      if (state !== undefined && segment.lastIndex > state.position.index) await this.#fs.unlink(path);
      else this.#enqueue(segment);
    }
    // The previous process may have renamed the state without syncing the directory.
    await this.#fs.syncDirectory(this.path);
  }

  /** Durably adds a segment, if there is one, and the state after it. After a failure, repeat the same call. */
  async append(object: SealedObject | undefined, state: ChainState): Promise<void> {
    const file = object && `${object.key.slice(this.folder.length + 1)}.${shortHash(object.bytes)}`;
    if (object !== undefined) await writeAtomically(this.#fs, join(this.path, file!), object.bytes);
    await this.#write(STATE_FILE, state);
    this.state = state;
    if (object !== undefined) this.#enqueue(segmentIn(this.folder, file!, object.bytes.length)!);
  }

  async markBaseStored(sizeBytes: number): Promise<void> {
    await this.#write(BASE_FILE, sizeBytes);
    this.baseBytes = sizeBytes;
  }

  /** Returns undefined if the segment's file is missing or corrupt. */
  async bytesOf({ file }: SpooledSegment): Promise<Buffer | undefined> {
    const bytes = await this.#bytesIn(file);
    return bytes !== undefined && file.endsWith(shortHash(bytes)) ? bytes : undefined;
  }

  /** Removes the first segment. If a power failure brings it back, it is uploaded again with the same bytes. */
  async dequeue(): Promise<void> {
    await this.#fs.removeTree(join(this.path, this.queue[0]!.file));
    this.sizeBytes -= this.queue.shift()!.sizeBytes;
  }

  #enqueue(segment: SpooledSegment): void {
    this.queue.push(segment);
    this.sizeBytes += segment.sizeBytes;
  }

  #write(file: string, value: unknown): Promise<void> {
    const json = JSON.stringify(value);
    return writeAtomically(this.#fs, join(this.path, file), Buffer.from(`${shortHash(json)}\n${json}\n`));
  }

  /** Returns undefined if the file is missing or corrupt. */
  async #read<T>(file: string): Promise<T | undefined> {
    const [hash, json = ""] = (await this.#bytesIn(file))?.toString().split("\n") ?? [];
    return hash === shortHash(json) ? JSON.parse(json) : undefined;
  }

  #bytesIn(file: string): Promise<Buffer | undefined> {
    return readWhole(this.#fs, join(this.path, file)).catch((error) => {
      if (errorCode(error) !== "ENOENT") throw error;
      return undefined;
    });
  }
}

/** Throws LaterFormatError for the directory of a chain that a later release has spooled. Its segments may exist nowhere else. */
function assertReadable(spoolPath: string, name: string): void {
  const formats = [
    { kind: "spool", found: Number(/^s(\d+)\./.exec(name)?.[1] ?? 0), known: SPOOL_FORMAT },
    {
      kind: "archive",
      found: formatOfFolder(CHAIN_DIRECTORY.exec(name)?.[3] ?? "") ?? 0,
      known: FORMAT_VERSION,
    },
  ];
  const later = formats.find(({ found, known }) => found > known);
  if (later !== undefined)
    throw new LaterFormatError(
      join(spoolPath, name),
      later,
      "To archive with this release, pass another --spool.",
    );
}

function segmentIn(folder: string, file: string, sizeBytes: number): SpooledSegment | undefined {
  const object = parseObject({ key: `${folder}/${SEGMENT_FILE.exec(file)?.[1]}`, sizeBytes });
  return object?.kind === "segment" ? { ...object, file } : undefined;
}

function shortHash(content: string | Uint8Array): string {
  return digestOf(typeof content === "string" ? Buffer.from(content) : content).slice(0, 12);
}
