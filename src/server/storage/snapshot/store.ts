import { join } from "node:path";
import type { Throttle } from "../../../lib/async/throttle.ts";
import { StorageFailure } from "../../../lib/errors.ts";
import { freeInSteps, retire } from "../../../lib/fs/file-operations.ts";
import { errorCode, type Fs } from "../../../lib/fs/fs.ts";
import type { SnapshotMetadata } from "../../raft/index.ts";
import { recoveryHint } from "../recovery-hint.ts";
import { checkRoom, openSnapshotFile, type SnapshotPlace, writeSnapshotFile } from "./file.ts";
import { corruptSnapshot } from "./layout.ts";
import type { SnapshotContent } from "./stream.ts";

export interface SnapshotStoreOptions {
  readonly fs: Fs;
  /** Must exist. */
  readonly directory: string;
  readonly clusterId: bigint;
  readonly memberId: bigint;
}

/** Index, term, and whether it is a draft. */
const snapshotName = /^([0-9a-f]{16})-([0-9a-f]{16})\.snap(\.tmp)?$/;

/** The snapshot files of a member: `<index>-<term>.snap`, 16 hexadecimal digits each. */
export class FileSnapshotStore {
  readonly #options: SnapshotStoreOptions;
  /** One may be coming from the leader while the member takes its own, and both of the same entry. */
  readonly #underWay = new Set<SnapshotPlace>();
  #writes = 0;

  constructor(options: SnapshotStoreOptions) {
    this.#options = options;
  }

  /**
   * Resolves with the size in bytes once the whole file is durable; rejects with StorageFailure, and when a later one of
   * the same entry has begun meanwhile: that one may be what the log relies on. `contentBytes`: what it takes at least;
   * where there is no room for that, nothing is begun.
   */
  async write(
    metadata: SnapshotMetadata,
    chunks: Iterable<Uint8Array> | AsyncIterable<Uint8Array>,
    contentBytes = 0,
  ): Promise<number> {
    const { fs, directory, clusterId, memberId } = this.#options;
    const place = { path: this.#path(metadata), draft: this.#draft(metadata), isOvertaken: false };
    for (const other of this.#underWay) if (other.path === place.path) other.isOvertaken = true;
    this.#underWay.add(place);
    try {
      if (contentBytes > 0) await checkRoom(fs, directory, contentBytes);
      return await writeSnapshotFile(fs, place, { clusterId, memberId, metadata }, chunks);
    } catch (error) {
      throw asFailure(error, `cannot write the snapshot ${place.path}`);
    } finally {
      this.#underWay.delete(place);
    }
  }

  /**
   * Opens the snapshot that the log's newest mark names. Throws StorageFailure when it is missing, damaged or
   * another member's.
   */
  async open(metadata: SnapshotMetadata): Promise<SnapshotContent> {
    const path = this.#path(metadata);
    let content: SnapshotContent;
    try {
      content = await openSnapshotFile(this.#options.fs, path);
    } catch (error) {
      throw asFailure(error, `cannot read the snapshot ${path} that the log relies on`);
    }
    const { header } = content;
    const { clusterId, memberId } = this.#options;
    if (header.clusterId !== clusterId || header.memberId !== memberId) {
      await content.chunks.return();
      throw new StorageFailure(
        `${path} belongs to member ${header.memberId.toString(16)} of cluster ${header.clusterId.toString(16)}, ` +
          `not to member ${memberId.toString(16)} of cluster ${clusterId.toString(16)}`,
        "The data directories of two members were swapped or mixed: give each member its own.",
      );
    }
    if (header.metadata.index !== metadata.index || header.metadata.term !== metadata.term) {
      await content.chunks.return();
      throw corruptSnapshot(path, `it is the snapshot of entry ${header.metadata.index}`);
    }
    return content;
  }

  /** Removes the files of snapshots older than `index`, at the pace if there is one. Rejects with StorageFailure. */
  removeBefore(index: number, throttle?: Throttle): Promise<void> {
    return this.#remove((snapshotIndex) => snapshotIndex < index, throttle);
  }

  /**
   * At start: removes drafts and all snapshots but the one the log relies on, which a crash before its mark or
   * before the removal of its predecessors leaves behind. Rejects with StorageFailure.
   */
  removeOthers(marked: SnapshotMetadata | undefined): Promise<void> {
    return this.#remove((index, term, isDraft) => isDraft || index !== marked?.index || term !== marked.term);
  }

  async #remove(
    isUnwanted: (index: number, term: number, isDraft: boolean) => boolean,
    throttle?: Throttle,
  ): Promise<void> {
    const { fs, directory } = this.#options;
    try {
      for (const name of await fs.readDirectory(directory)) {
        const match = snapshotName.exec(name);
        if (match === null) continue;
        const isDraft = match[3] !== undefined;
        if (!isUnwanted(Number.parseInt(match[1]!, 16), Number.parseInt(match[2]!, 16), isDraft)) continue;
        const path = join(directory, name);
        if (this.#isDraftUnderWay(path)) continue;
        await freeInSteps(fs, isDraft ? path : await retire(fs, path), throttle).catch((error: unknown) => {
          // A write that has ended since the names were read has taken its draft away itself.
          if (!isDraft || errorCode(error) !== "ENOENT") throw error;
        });
      }
    } catch (error) {
      throw asFailure(error, `cannot remove old snapshots in ${directory}`);
    }
  }

  #isDraftUnderWay(path: string): boolean {
    for (const { draft } of this.#underWay) if (draft === path) return true;
    return false;
  }

  #path({ index, term }: SnapshotMetadata): string {
    return join(this.#options.directory, `${hex(index)}-${hex(term)}.snap`);
  }

  /** Returns a temporary name that is unique to this write: a counter takes the place of the term. */
  #draft({ index }: SnapshotMetadata): string {
    const write = (this.#writes++).toString(16).padStart(15, "0");
    return join(this.#options.directory, `${hex(index)}-f${write}.snap.tmp`);
  }
}

/**
 * Frees what snapshots that broke off have left in the directory, if there is one, for who has not even room for the lock of
 * it. They go by their names, whole: should a server begin just then, it loses a draft at worst, and never what its log
 * relies on.
 */
export async function removeSnapshotDrafts(fs: Fs, directory: string): Promise<void> {
  if ((await fs.stat(directory)) === undefined) return;
  for (const name of await fs.readDirectory(directory)) {
    if (snapshotName.exec(name)?.[3] !== undefined) await fs.removeTree(join(directory, name));
  }
}

function hex(value: number): string {
  return value.toString(16).padStart(16, "0");
}

/** Errors of the system as StorageFailure; others, such as those of a chunk's producer, as they are. */
function asFailure(error: unknown, what: string): unknown {
  const code = errorCode(error);
  if (code === undefined || error instanceof StorageFailure) return error;
  const hints: Record<string, string> = {
    ENOSPC: "Free space on that file system, then start the member again; acknowledged writes are safe.",
    ENOENT: "The file is gone. Restore the data directory from a backup.",
  };
  const reason = error instanceof Error ? error.message : code;
  const hint = hints[code] ?? "Check the disk and the permissions of the data directory.";
  return new StorageFailure(`${what}: ${reason}`, hint, { cause: error });
}
