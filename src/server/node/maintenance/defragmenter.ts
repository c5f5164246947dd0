/** Reclaims unused disk space, for the Defragment RPC and at startup. */

import { doublingBounds, type Histogram } from "../../../lib/metrics/metrics.ts";
import type { MemberNode } from "../node.ts";

export class Defragmenter {
  readonly #node: MemberNode;
  readonly #seconds: Histogram;
  #running = 0;

  constructor(node: MemberNode) {
    this.#node = node;
    this.#seconds = node.metrics.histogram(
      "etcd_disk_backend_defrag_duration_seconds",
      "Duration of a defragmentation, in seconds.",
      doublingBounds(0.1, 13),
    );
    node.metrics.gaugeFrom(
      "etcd_disk_defrag_inflight",
      "1 while a defragmentation is running, otherwise 0.",
      () => Number(this.#running > 0),
    );
  }

  /** Waits for a running compaction, then defragments the disk engine if the member has one. */
  async defragment(): Promise<void> {
    const { clock, failpoints, state, durable } = this.#node;
    const startMs = clock.nowMs();
    this.#running++;
    try {
      await failpoints?.beforeDefragment?.();
      await state.store.compactionFinished();
      await durable?.defragment();
    } finally {
      this.#running--;
    }
    this.#seconds.observe((clock.nowMs() - startMs) / 1e3);
  }
}
