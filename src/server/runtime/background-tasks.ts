/** Starts a member's periodic maintenance: automatic compaction, quota monitoring and corruption checks. */

import { isDiskFull } from "../../lib/errors.ts";
import type { Logger } from "../../lib/logger.ts";
import type { MemberStorage, StartContext } from "../bootstrap/index.ts";
import { AutoCompactor, CorruptionCheck, type MemberNode, QuotaMonitor } from "../node/index.ts";
import { QuotaMarker } from "./quota-marker.ts";

export interface BackgroundTasks {
  stop(): Promise<void>;
}

/**
 * Starts the member's periodic tasks: automatic compaction, quota monitoring and corruption checks. Before
 * that, defragments the store if defragmentation at startup is enabled and would free enough space.
 */
export async function startBackgroundTasks(
  { config, clock, fs, log }: StartContext,
  node: MemberNode,
  { paths }: Pick<MemberStorage, "paths">,
): Promise<BackgroundTasks> {
  const { autoCompaction, startDefragBytesMin } = config;
  if (startDefragBytesMin !== undefined) await defragmentAtStart(node, startDefragBytesMin, log);
  const quotaLog = log.forModule("quota");
  const quotaMarker = await QuotaMarker.open(fs, paths.quotaMarker, quotaLog);
  const compactor =
    autoCompaction.kind === "off"
      ? undefined
      : new AutoCompactor(node, autoCompaction, clock, log.forModule("compactor"));
  const quota = new QuotaMonitor(node, {
    clock,
    log: quotaLog,
    memory: quotaMarker,
    isClearing: config.isQuotaAlarmClearing,
  });
  const corruptionCheck = new CorruptionCheck(node, clock, log.forModule("corruption"));
  corruptionCheck.start(config.corruptionChecks);
  compactor?.start();
  quota.start();
  return {
    stop: async () => {
      corruptionCheck.stop();
      compactor?.stop();
      quota.stop();
      await quotaMarker.close();
    },
  };
}

async function defragmentAtStart(node: MemberNode, bytesMin: number, log: Logger): Promise<void> {
  const reclaimableBytes = Math.max(0, node.kv.storedBytes() - node.kv.stats().sizeBytes);
  if (reclaimableBytes < bytesMin) {
    log.info("Skipping defragmentation", { reclaimableBytes, bytesMin });
    return;
  }
  await node.defragment().catch((error: Error) => {
    if (!isDiskFull(error)) throw error;
    log.warn(error.message);
  });
}
