/** Defines the main paths within a member's data directory. */

import { basename, dirname, join } from "node:path";
import type { Fs } from "../../lib/fs/fs.ts";
import { parseSegmentName } from "./wal/index.ts";

/** The paths of a member's files within its data directory. */
export interface MemberPaths {
  /**
   * The `member` folder in the data directory. It contains the metadata file, the write-ahead log, the
   * snapshots, the database and the marker files.
   */
  readonly member: string;
  /** The folder of the write-ahead log. It holds no log files if --wal-dir puts the log elsewhere. */
  readonly wal: string;
  /** The file that identifies the separate WAL directory. It exists only if --wal-dir has been used. */
  readonly walLocation: string;
  readonly snapshots: string;
  /** The RocksDB directory. It exists only with the disk engine. */
  readonly database: string;
  /** The folder of the change log. It exists once a compaction has saved changes. */
  readonly changeLog: string;
  /** Path of the file that says where the change log begins. It exists while the change log is on. */
  readonly changeLogStart: string;
  /** The folder with the change files of a restored backup. It exists until the member's first start. */
  readonly restoredChanges: string;
  /** The retention and the size that were last given for the change log. */
  readonly changeLogLimits: string;
  /** Path of the file that says up to which revision this member has carried out `compact --forget` on its change log. */
  readonly erasure: string;
  /** Path of the file that says how many such commands this member has carried out on its WAL, snapshots and database. */
  readonly erasureCount: string;
  /** Path of a marker file that exists while this member considers its storage quota exceeded. */
  readonly quotaMarker: string;
  /**
   * Marker file that a member writes if it started as a single-member cluster and then learned from a peer
   * that it had lost its data (server/bootstrap/data-loss-marker.ts).
   */
  readonly dataLossMarker: string;
  /** Marker file that exists from a recovery with --recover-from until the next start without that flag. */
  readonly recoveryMarker: string;
  /** Marker file that exists from a recovery with --force-new-cluster until the next start without that flag. */
  readonly forcedMarker: string;
  /** The file that holds the last --rejoin-instance with which this member was part of its cluster. */
  readonly instance: string;
}

export function pathsIn(member: string): MemberPaths {
  return {
    member,
    wal: join(member, "wal"),
    walLocation: join(member, "wal-location"),
    snapshots: join(member, "snap"),
    database: join(member, "db"),
    changeLog: join(member, "changes"),
    changeLogStart: join(member, "changes-start"),
    restoredChanges: join(member, "changes-restored"),
    changeLogLimits: join(member, "changes-limits"),
    erasure: join(member, "erased"),
    erasureCount: join(member, "erasures"),
    quotaMarker: join(member, "quota-full"),
    dataLossMarker: join(member, "past-forgotten"),
    recoveryMarker: join(member, "recovered"),
    forcedMarker: join(member, "forced"),
    instance: join(member, "instance"),
  };
}

/** Returns the path to which a removed member moves its folder when it joins again. */
export function setAsidePathOf(member: string): string {
  return join(dirname(member), "member.removed");
}

/**
 * Returns whether a member's directory may contain files that MetaStore did not create, and is therefore
 * unsafe to remove. Call this only for a member that has never had a snapshot, because any file in the
 * snapshot folder makes the result true. The RocksDB folder is not inspected.
 */
export async function holdsForeignFiles(fs: Fs, paths: MemberPaths): Promise<boolean> {
  const own = new Set(["metadata", ...Object.values(paths).map((path: string) => basename(path))]);
  const isOwnLog = (name: string): boolean => parseSegmentName(name) !== undefined || name.endsWith(".tmp");
  return (
    (await fs.readDirectory(paths.member)).some((name) => !own.has(name)) ||
    (await fs.readDirectory(paths.snapshots)).length > 0 ||
    !(await fs.readDirectory(paths.wal)).every(isOwnLog)
  );
}

/** Returns the paths of some entries of a member's folder, without the record of erasures. */
export function dataPathsIn(member: string, names: readonly string[]): string[] {
  return names.map((name) => join(member, name)).filter((path) => path !== pathsIn(member).erasure);
}

export function dataDirOf(member: string): string {
  return join(member, "..");
}
