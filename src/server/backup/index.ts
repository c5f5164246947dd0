/** Saves, inspects and restores backups. See DESIGN.md. */
export { BackupFile } from "./backup-file.ts";
export { checkDigest } from "./digest-check.ts";
export { importEtcdDirectory } from "./import-etcd-directory.ts";
export { type ListedKey, listBackup } from "./listing.ts";
export { findBackups, newerBackupWarning } from "./newer-data.ts";
export { backupOfStopped, describeStoppedMember, type StoppedMember } from "./offline-backup.ts";
export { type BackupReport, inspectBackup } from "./reader.ts";
export { findErasures } from "./replay/find-erasures.ts";
export {
  type ArchiveRecord,
  type ReplayedState,
  type ReplayPoint,
  type ReplaySource,
  type ReplayTarget,
  replayArchive,
} from "./replay/replay-archive.ts";
export {
  membersToRestore,
  otherEngineWarning,
  type RestoredMember,
  type RestoreOptions,
  restoreSnapshot,
} from "./restore.ts";
export { assertRestoredMembers } from "./restore-checks.ts";
export { newestBackup, type RotationResult, saveAndRotate, uploadAndRotate } from "./rotation.ts";
export { saveBackup, saveValidated } from "./save.ts";
