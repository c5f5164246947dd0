import type { Clock } from "../../../../lib/clock.ts";
import type { Logger } from "../../../../lib/logger.ts";
import type { ServerNode } from "../../../node/index.ts";
import type { Credentials } from "../../credentials/credentials.ts";
import type { Operations } from "../../operations.ts";
import type { RequestGuard } from "../../request-guard.ts";
import type { BackupSpace } from "./spill-files.ts";

/** What every service works with. */
export interface ServiceContext {
  readonly node: ServerNode;
  readonly guard: RequestGuard;
  readonly operations: Operations;
  readonly credentials: Credentials;
  readonly clock: Clock;
  readonly log: Logger;
  /** Largest command (--max-request-bytes). */
  readonly requestBytesMax: number;
  /** Operations per list of a transaction (--max-txn-ops). */
  readonly txnOpsMax: number;
  /** Undefined: backups wait for their clients, however slow these are. */
  readonly backupSpace?: BackupSpace | undefined;
}
