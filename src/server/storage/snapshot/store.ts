/**
 * The on-disk storage of Raft snapshots. A snapshot holds a member's state at one log index, so that the log
 * entries up to that index can be discarded.
 */

import { join } from "node:path";
import type { Throttle } from "../../../lib/async/throttle.ts";
import { StorageFailure } from "../../../lib/errors.ts";
import { freeInSteps, retire } from "../../../lib/fs/file-operations.ts";
import { errorCode, type Fs } from "../../../lib/fs/fs.ts";
import type { SnapshotMetadata } from "../../raft/index.ts";
import { recoveryHint } from "../recovery-hint.ts";
import { assertFreeSpace, openSnapshotFile, type SnapshotTarget, writeSnapshotFile } from "./file.ts";
import { corruptSnapshot } from "./layout.ts";
import type { SnapshotContent } from "./stream.ts";

export interface SnapshotStoreOptions {
  readonly fs: Fs;
  /** The snapshot directory, which must exist. */
  readonly directory: string;
  readonly clusterId: bigint;
  readonly memberId: bigint;
}

/**
 * Matches the name of a snapshot file. The groups are the index, the term and the optional ".tmp" suffix. A
 * temporary file has a counter in place of the term.
 */
const snapshotName = /^([0-9a-f]{16})-([0-9a-f]{16})\.snap(\.tmp)?$/;

/**
 * Manages a member's snapshot files, which are named `<index>-<term>.snap` with 16 hexadecimal digits each.
 */
export class FileSnapshotStore {
  readonly #options: SnapshotStoreOptions;
  /**
   * The snapshot files that are being written. There can be several, even for the same log index, because the
   * leader may send a snapshot while this member writes its own.
   */
  readonly #inFlight = new Set<SnapshotTarget>();
  #writes = 0;

  constructor(options: SnapshotStoreOptions) {
    this.#options = options;
  }

  /**
   * Writes a snapshot and returns its size in bytes once the file is durable.
   *
   * @param contentBytes - A lower bound on the size. If the disk lacks that much space, the write fails
   *   before it starts.
   * @param isUrgent - Returns true while the speed of this write matters more than the latency of requests.
   * @throws StorageFailure on an I/O error or if disk space is short. Also rejects if a later write for the
   *   same entry has started, because the log may refer to that write's file.
   */
  async write(
    metadata: SnapshotMetadata,
    chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
    contentBytes = 0,
    isUrgent = (): boolean => false,
  ): Promise<number> {
    const { fs, directory, clusterId, memberId } = this.#options;
    const target = { path: this.#path(metadata), tempPath: this.#tempPath(metadata), isSuperseded: false };
    for (const other of this.#inFlight) if (other.path === target.path) other.isSuperseded = true;
    this.#inFlight.add(target);
    try {
      if (contentBytes > 0) await assertFreeSpace(fs, directory, contentBytes);
      return await writeSnapshotFile(fs, target, { clusterId, memberId, metadata }, chunks, isUrgent);
    } catch (error) {
      throw asFailure(error, `cannot write the snapshot ${target.path}`);
    } finally {
      this.#inFlight.delete(target);
    }
  }

  /**
   * Opens the snapshot that the newest snapshot record in the log refers to. Throws StorageFailure if the
   * file is missing or unreadable, has an invalid header or belongs to another member. The rest of the file
   * is verified as its chunks are read.
   */
  async open(metadata: SnapshotMetadata): Promise<SnapshotContent> {
    const path = this.#path(metadata);
    const content = await openSnapshotFile(this.#options.fs, path, (error) =>
      asFailure(error, `cannot read the snapshot ${path}, which the log refers to`),
    );
    const { header } = content;
    const { clusterId, memberId } = this.#options;
    if (header.clusterId !== clusterId || header.memberId !== memberId) {
      await content.chunks.return();
      throw new StorageFailure(
        `${path} belongs to member ${header.memberId.toString(16)} of cluster ${header.clusterId.toString(16)}, ` +
          `not to member ${memberId.toString(16)} of cluster ${clusterId.toString(16)}`,
        "Files from the data directories of different members were mixed up. Start each member with its own, complete data directory.",
      );
    }
    if (header.metadata.index !== metadata.index || header.metadata.term !== metadata.term) {
      await content.chunks.return();
      throw corruptSnapshot(
        path,
        `the snapshot header is for log entry ${header.metadata.index} in term ${header.metadata.term}, which does not match the file name`,
      );
    }
    return content;
  }

  /**
   * Removes the snapshots older than `index`, throttled if `throttle` is given. Rejects with StorageFailure.
   */
  removeBefore(index: number, throttle?: Throttle): Promise<void> {
    return this.#remove((snapshotIndex) => snapshotIndex < index, throttle);
  }

  /**
   * Removes temporary files and all snapshots except the one that the log refers to. Call this at startup: a
   * crash can leave a snapshot that the log does not record yet, or older ones that were not removed. Rejects
   * with StorageFailure.
   */
  removeOthers(current: SnapshotMetadata | undefined): Promise<void> {
    return this.#remove((index, term, isTemp) => isTemp || index !== current?.index || term !== current.term);
  }

  async #remove(
    isUnwanted: (index: number, term: number, isTemp: boolean) => boolean,
    throttle?: Throttle,
  ): Promise<void> {
    const { fs, directory } = this.#options;
    try {
      for (const name of await fs.readDirectory(directory)) {
        const match = snapshotName.exec(name);
        if (match === null) continue;
        const isTemp = match[3] !== undefined;
        if (!isUnwanted(Number.parseInt(match[1]!, 16), Number.parseInt(match[2]!, 16), isTemp)) continue;
        const path = join(directory, name);
        if (this.#isBeingWritten(path)) continue;
        await freeInSteps(fs, isTemp ? path : await retire(fs, path), throttle).catch((error: unknown) => {
          // A write that finished after the directory was listed has already renamed or removed its temporary
          // file.
          if (!isTemp || errorCode(error) !== "ENOENT") throw error;
        });
      }
    } catch (error) {
      throw asFailure(error, `cannot remove old snapshots in ${directory}`);
    }
  }

  #isBeingWritten(path: string): boolean {
    for (const { tempPath } of this.#inFlight) if (tempPath === path) return true;
    return false;
  }

  #path({ index, term }: SnapshotMetadata): string {
    return join(this.#options.directory, `${hex(index)}-${hex(term)}.snap`);
  }

  /**
   * Returns a unique temporary path for writing a snapshot file. The file name consists of the snapshot's log
   * index and a counter.
   */
  #tempPath({ index }: SnapshotMetadata): string {
    const write = (this.#writes++).toString(16).padStart(15, "0");
    return join(this.#options.directory, `${hex(index)}-f${write}.snap.tmp`);
  }
}

/**
 * Frees disk space by deleting the temporary files of unfinished snapshots. It runs without locking the data
 * directory, because the disk may be too full to create the lock file. The caller must first check that no
 * other process holds the lock.
 */
export async function removeTempSnapshots(fs: Fs, directory: string): Promise<void> {
  if ((await fs.stat(directory)) === undefined) return;
  for (const name of await fs.readDirectory(directory)) {
    if (snapshotName.exec(name)?.[3] !== undefined) await fs.removeTree(join(directory, name));
  }
}

function hex(value: number): string {
  return value.toString(16).padStart(16, "0");
}

/**
 * Converts a file system error to a StorageFailure with a hint for the operator. Any other error is returned
 * unchanged.
 */
function asFailure(error: unknown, what: string): unknown {
  const code = errorCode(error);
  if (code === undefined || error instanceof StorageFailure) return error;
  const hints: Record<string, string> = {
    ENOSPC:
      "Free space on that file system or enlarge it, then restart the member. Acknowledged writes are safe.",
    ENOENT: `A file or directory is missing. If it was moved, put it back. ${recoveryHint()}`,
  };
  const reason = error instanceof Error ? error.message : code;
  const hint = hints[code] ?? "Check the disk and the permissions of the data directory.";
  return new StorageFailure(`${what}: ${reason}`, hint, { cause: error });
}
