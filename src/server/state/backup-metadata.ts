/** Metadata that a backup records about its own origin. */
export interface BackupMetadata {
  /** The level of the data's meaning, as etcd counts it. */
  readonly storageVersion: string;
  /** The version of MetaStore that made it. */
  readonly productVersion: string;
  /** When, by the clock of the member: milliseconds since 1970. */
  readonly takenAtMs: number;
  readonly memberName: string;
}
