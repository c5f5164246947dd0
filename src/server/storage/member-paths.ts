import { basename, join } from "node:path";
import type { Fs } from "../../lib/fs/fs.ts";
import { parseSegmentName } from "./wal/index.ts";

export interface MemberPaths {
  /** The folder of all that follows. */
  readonly member: string;
  readonly wal: string;
  readonly snapshots: string;
  /** Of the engine on disk, if that is what the member has. */
  readonly database: string;
  /** There while the storage quota counts as full (server/runtime/quota-marker.ts). */
  readonly quotaMarker: string;
  /** There when the member has begun anew after its disk was lost, and was told so (server/bootstrap/data-loss-marker.ts). */
  readonly dataLossMarker: string;
}

export function pathsIn(member: string): MemberPaths {
  return {
    member,
    wal: join(member, "wal"),
    snapshots: join(member, "snap"),
    database: join(member, "db"),
    quotaMarker: join(member, "quota-full"),
    dataLossMarker: join(member, "past-forgotten"),
  };
}

/**
 * Whether somebody has put files of theirs into the folder of a member that has no snapshot yet: whoever removes that folder asks
 * before. The database's folder is the engine's alone.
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
