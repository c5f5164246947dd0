import type { VersionedRecord } from "../../../src/server/storage/index.ts";
import type { ViolationRecorder } from "./violation.ts";

/**
 * Checks that a member does a bounded amount of work per event-loop iteration, because all other requests
 * wait for that work.
 */
export class EventLoopMeter {
  /** Number of times that long-running work has yielded to the event loop. */
  yields = 0;
  readonly #removedMax: number;
  readonly #violationRecorder: ViolationRecorder;
  #removed = 0;

  /** @param removedMax - Maximum number of keys that a command may remove in one event-loop iteration. */
  constructor(removedMax: number, violationRecorder: ViolationRecorder) {
    this.#removedMax = removedMax;
    this.#violationRecorder = violationRecorder;
  }

  iterationEnds(): void {
    this.yields++;
    this.#removed = 0;
  }

  commandBegins(): void {
    this.#removed = 0;
  }

  appended(records: readonly VersionedRecord[]): void {
    for (const { tombstone } of records) if (tombstone) this.#removed++;
    if (this.#removed <= this.#removedMax) return;
    const detail = `${this.#removed} keys were removed in one event-loop iteration; the limit is ${this.#removedMax}`;
    this.#violationRecorder.guard(() =>
      this.#violationRecorder.fail("long work yields to the event loop", detail),
    );
  }
}
