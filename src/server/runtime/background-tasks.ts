/** Starts a member's periodic maintenance: automatic compaction, quota monitoring and corruption checks. */

import { isDiskFull } from "../../lib/errors.ts";
import { removeDurably, writeAtomically } from "../../lib/fs/file-operations.ts";
import type { Fs } from "../../lib/fs/fs.ts";
import type { Logger } from "../../lib/logger.ts";
import type { MemberStorage, StartContext } from "../bootstrap/index.ts";
import { AutoCompactor, CorruptionCheck, type MemberNode, QuotaMonitor } from "../node/index.ts";

export interface BackgroundTasks {
  stop(): Promise<void>;
}

/**
 * Starts the member's periodic tasks: automatic compaction, quota monitoring and corruption checks. Before
 * that, defragments the store if defragmentation at startup is enabled and would free enough space.
 */
export async function startBackgroundTasks(
  { config, fs, log }: StartContext,
  node: MemberNode,
  { paths }: Pick<MemberStorage, "paths">,
): Promise<BackgroundTasks> {
  const { startDefragBytesMin } = config;
  if (startDefragBytesMin !== undefined) await defragmentAtStart(node, startDefragBytesMin, log);
  const quotaLog = log.forModule("quota");
  const quotaMarker = await QuotaMarker.open(fs, paths.quotaMarker, quotaLog);
  const compactor = new AutoCompactor(node, log.forModule("compactor"));
  const quota = new QuotaMonitor(node, quotaLog, quotaMarker);
  const corruptionCheck = new CorruptionCheck(node, log.forModule("corruption"));
  corruptionCheck.start();
  compactor.start();
  quota.start();
  return {
    stop: async () => {
      corruptionCheck.stop();
      compactor.stop();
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
  await node.defragmenter.defragment().catch((error: Error) => {
    if (!isDiskFull(error)) throw error;
    log.warn(error.message);
  });
}

/**
 * A marker file which records that the storage quota was full or nearly full. After a restart, the member
 * uses the file to distinguish a NOSPACE alarm caused by the quota from one that an operator raised manually.
 */
export class QuotaMarker {
  /** Whether the marker file that records a full or nearly full storage quota existed at startup. */
  readonly wasSet: boolean;
  readonly #fs: Fs;
  readonly #path: string;
  readonly #log: Logger;
  #done: Promise<void> = Promise.resolve();

  private constructor(fs: Fs, path: string, log: Logger, wasSet: boolean) {
    this.#fs = fs;
    this.#path = path;
    this.#log = log;
    this.wasSet = wasSet;
  }

  static async open(fs: Fs, path: string, log: Logger): Promise<QuotaMarker> {
    return new QuotaMarker(fs, path, log, (await fs.stat(path)) !== undefined);
  }

  /**
   * Creates or removes the marker file that records a full or nearly full storage quota. Updates run in the
   * background, in call order. A failure is only logged.
   */
  set(isFull: boolean): void {
    this.#done = this.#done
      .then(() => this.#set(isFull))
      .catch((error: unknown) =>
        this.#log.warn(
          "could not update the file that records whether the storage quota is full; after a restart, the NOSPACE alarm may not be cleared correctly",
          {
            error,
          },
        ),
      );
  }

  /** Waits for all pending updates of the file that records whether the storage quota is full. */
  async close(): Promise<void> {
    await this.#done;
  }

  #set(isFull: boolean): Promise<void> {
    return isFull
      ? writeAtomically(this.#fs, this.#path, new Uint8Array(0))
      : removeDurably(this.#fs, this.#path);
  }
}
