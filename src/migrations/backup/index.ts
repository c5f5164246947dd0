/** Converts the backups and the archived bases of earlier releases as they are read. See ../DESIGN.md. */

export { upgradeBase } from "./archive-base.ts";
export { upgradeOrigin } from "./origin.ts";
export { isAbandoned, upgradeBackupName } from "./rotation.ts";
export { isSnapshotBackup, readSnapshotBackup } from "./snapshot-backup.ts";
