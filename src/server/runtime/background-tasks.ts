import { isDiskFull } from "../../lib/errors.ts";
import type { Logger } from "../../lib/logger.ts";
import type { MemberStorage, StartContext } from "../bootstrap/index.ts";
import { AutoCompactor, CorruptionCheck, type MemberNode, QuotaMonitor } from "../node/index.ts";
import { QuotaMark } from "./quota-marker.ts";

export interface Housekeeping {
  stop(): Promise<void>;
}

/** Compacts, defragments and compares members by itself if the flags say so, and looks after the quota. */
export async function startHousekeeping(
  { config, clock, fs, log }: StartContext,
  node: MemberNode,
  { paths }: Pick<MemberStorage, "paths">,
): Promise<Housekeeping> {
  const { autoCompaction, startDefragBytesMin } = config;
  if (startDefragBytesMin !== undefined) await defragmentAtStart(node, startDefragBytesMin, log);
  const quotaLog = log.forModule("quota");
  const memory = await QuotaMark.open(fs, paths.quotaMarker, quotaLog);
  const compactor =
    autoCompaction.kind === "off"
      ? undefined
      : new AutoCompactor(node, autoCompaction, clock, log.forModule("compactor"));
  const quota = new QuotaMonitor(node, {
    ...{ clock, log: quotaLog, memory },
    isClearing: config.isQuotaAlarmClearing,
  });
  const comparison = new CorruptionCheck(node, clock, log.forModule("corruption"));
  comparison.start(config.corruptionChecks);
  compactor?.start();
  quota.start();
  return {
    stop: async () => {
      comparison.stop();
      compactor?.stop();
      quota.stop();
      await memory.close();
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
