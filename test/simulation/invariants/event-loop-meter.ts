import type { VersionedRecord } from "../../../src/server/storage/index.ts";
import type { Tripwire } from "./violation.ts";

/** What a member does in one turn of its event loop: who else asks waits so long. */
export class TurnMeter {
  /** Turns that long work has ended for others. */
  ended = 0;
  readonly #removedMax: number;
  readonly #tripwire: Tripwire;
  #removed = 0;

  /** No command may remove more than `removedMax` keys in one turn. */
  constructor(removedMax: number, tripwire: Tripwire) {
    this.#removedMax = removedMax;
    this.#tripwire = tripwire;
  }

  turnEnds(): void {
    this.ended++;
    this.#removed = 0;
  }

  commandBegins(): void {
    this.#removed = 0;
  }

  appended(records: readonly VersionedRecord[]): void {
    for (const { tombstone } of records) if (tombstone) this.#removed++;
    if (this.#removed <= this.#removedMax) return;
    const detail = `${this.#removed} keys are removed in one turn, ${this.#removedMax} may be`;
    this.#tripwire.guard(() => this.#tripwire.fail("long work lets others have a turn", detail));
  }
}
