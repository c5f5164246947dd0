/** Metadata that a backup records about its own origin. */
export interface BackupMetadata {
  /** The etcd storage version of the data. */
  readonly storageVersion: string;
  /** The MetaStore version that created the backup. */
  readonly productVersion: string;
  /** The backup's creation time by the member's clock, in milliseconds since the Unix epoch. */
  readonly takenAtMs: number;
  readonly memberName: string;
}
