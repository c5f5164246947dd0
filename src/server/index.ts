/**
 * Public entry point of the server: its flags and configuration, starting a member, backups, and the WAL
 * dump.
 */

// metastore-kv/testing is a separate bundle. It must use the server's copy of NodeFs, because the server
// recognizes the errors of NodeFs by their classes.
export { NodeFs } from "../lib/fs/fs.ts";
export { ETCD_API_VERSION } from "./api/index.ts";
export { memberItself } from "./auth/index.ts";
export {
  BackupFile,
  type BackupReport,
  backupOfStopped,
  checkDigest,
  describeStoppedMember,
  findBackups,
  findErasures,
  inspectBackup,
  type ListedKey,
  listBackup,
  membersToRestore,
  newerBackupWarning,
  newestBackup,
  otherEngineWarning,
  type ReplayedState,
  type ReplayPoint,
  type ReplaySource,
  type ReplayTarget,
  type RestoredMember,
  type RestoreOptions,
  type RotationResult,
  replayArchive,
  restoreSnapshot,
  type StoppedMember,
  saveAndRotate,
  saveBackup,
  saveValidated,
  uploadAndRotate,
} from "./backup/index.ts";
export type { ConfigInput, FlagSpec } from "./config/index.ts";
export {
  type Config,
  largerHeapBytes,
  loadConfig,
  readGoFlags,
  serveFlags,
} from "./config/index.ts";
export { createServerLog } from "./logging/index.ts";
export { MetricsRegistry } from "./metrics/index.ts";
export { FROM_HEADER } from "./peer/index.ts";
export { type RunningServer, startServer } from "./server.ts";
export { DataDir, pathsIn, type RecordStamp, type VersionedRecord } from "./storage/index.ts";
export { type DumpedEntry, dumpWal, type WalDump } from "./wal-dump.ts";
