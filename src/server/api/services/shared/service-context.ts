/** Defines the object through which the gRPC service handlers reach the rest of the member. */

import type { Clock } from "../../../../lib/clock.ts";
import type { Logger } from "../../../../lib/logger.ts";
import type { Config } from "../../../config/index.ts";
import type { MemberNode } from "../../../node/index.ts";
import type { Credentials } from "../../credentials/credentials.ts";
import type { ClientMemory } from "../../memory/client-memory.ts";
import type { Operations } from "../../operations.ts";
import type { RequestGuard } from "../../request-guard.ts";
import type { SpillFiles } from "./spill-files.ts";

/** The dependencies and settings that all gRPC services share. */
export interface ServiceContext {
  readonly node: MemberNode;
  readonly guard: RequestGuard;
  readonly operations: Operations;
  readonly credentials: Credentials;
  readonly memory: ClientMemory;
  readonly clock: Clock;
  readonly log: Logger;
  readonly config: Config;
  /**
   * Temporary files that buffer a backup when the client downloads it slowly. If undefined, the store is read
   * only as fast as the client downloads.
   */
  readonly spillFiles?: SpillFiles | undefined;
}
