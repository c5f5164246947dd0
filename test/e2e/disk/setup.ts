/** The storage configurations that the disk tests cover, and the flags that select them. */

import { join } from "node:path";
import type { Disk } from "./fault-fs.ts";
import { Command, Member, WAIT_LIMIT_MS } from "./program.ts";

export interface Setup {
  readonly name: string;
  readonly engine: "memory" | "rocksdb";
  readonly hasWalDir: boolean;
  /** Whether a single member generates a certificate, and keeps it in its data directory. */
  readonly hasAutoTls?: boolean;
}

export const setups: readonly Setup[] = [
  { name: "memory", engine: "memory", hasWalDir: false },
  { name: "rocksdb", engine: "rocksdb", hasWalDir: false },
  { name: "memory+wal-dir", engine: "memory", hasWalDir: true },
  { name: "rocksdb+wal-dir", engine: "rocksdb", hasWalDir: true },
  { name: "memory+auto-tls", engine: "memory", hasWalDir: false, hasAutoTls: true },
];

/** Number of log entries after which a snapshot may be taken. */
export const SNAPSHOT_COUNT = 30;

/**
 * The identity of a single member. Nothing listens at its peer URL, so members that run on copies of one disk do not
 * detect each other.
 */
const singleFlags = [
  "--initial-advertise-peer-urls=http://127.0.0.1:1",
  "--initial-cluster=default=http://127.0.0.1:1",
];

export const directoryFlags = ({ engine }: Pick<Setup, "engine">, folder: string): string[] => [
  `--storage=${engine}`,
  `--data-dir=${join(folder, "data")}`,
];

/** Returns the flags of a member that keeps its files in `folder`. */
export function storageFlags(setup: Omit<Setup, "name">, folder: string): string[] {
  return [
    ...directoryFlags(setup, folder),
    ...(setup.hasWalDir ? [`--wal-dir=${join(folder, "wal")}`] : []),
    `--snapshot-count=${SNAPSHOT_COUNT}`,
    "--snapshot-catchup-entries=10",
    // A small cache makes RocksDB read its tables.
    "--storage-cache-bytes=8388608",
  ];
}

export function startSingle(setup: Setup, disk: Disk, flags: readonly string[] = singleFlags): Member {
  const listen = setup.hasAutoTls
    ? ["--listen-peer-urls=https://127.0.0.1:0", "--peer-auto-tls"]
    : ["--listen-peer-urls=http://127.0.0.1:0"];
  return new Member([...storageFlags(setup, disk.path), ...listen, ...flags]);
}

export function startSave(member: Member, path: string): Command {
  return new Command([
    "snapshot",
    "save",
    path,
    `--endpoints=${member.endpoint}`,
    `--timeout=${WAIT_LIMIT_MS}ms`,
  ]);
}

/** Starts to restore a single member. The revisions stay the same, so that the workload can check them. */
export function startRestore(setup: Setup, disk: Disk, backup: string): Command {
  const flags = [...directoryFlags(setup, disk.path), ...singleFlags, "--bump-revision=0"];
  return new Command(["snapshot", "restore", backup, ...flags]);
}
