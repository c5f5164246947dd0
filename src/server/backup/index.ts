/** Backups: made, read, restored. */
export { BackupFile } from "./backup-file.ts";
export { checkDigest } from "./digest-check.ts";
export { saveBackup } from "./file.ts";
export { type ListedKey, listBackup } from "./listing.ts";
export { type BackupReport, inspectBackup } from "./reader.ts";
export { type RestoredMember, type RestoreOptions, restoreSnapshot } from "./restore.ts";
export { refuseOtherMembers } from "./restored-member.ts";
export { backupOfStopped } from "./stopped-member.ts";
export { takeOver } from "./take-over.ts";
