import type { Clock } from "../../lib/clock.ts";
import type { Prng } from "../../lib/prng.ts";
import { Term } from "./failpoint-expression.ts";

/** Where a member can be made to fail: as etcd names the place that does the same. */
export const failpointNames = [
  "applyAfterOpenSnapshot",
  "applyBeforeOpenSnapshot",
  "beforeApplyOneConfChange",
  "beforeApplyOneEntryNormal",
  "beforeCheckpointInLeaseRenew",
  "beforeWritebackBuf",
  "compactAfterAcquiredBatchTxLock",
  "compactBeforeSetFinishedCompact",
  "defragBeforeCopy",
  "defragOpenFileError",
  "defragdbFail",
  "raftAfterSave",
  "raftAfterSaveSnap",
  "raftBeforeSave",
  "raftBeforeSaveSnap",
  "snapDBDirSyncError",
  "snapDBRenameBeforeDirSync",
] as const;
export type FailpointName = (typeof failpointNames)[number];

export interface FailpointsOptions {
  readonly clock: Clock;
  readonly prng: Prng;
  /** Ends the process as a crash does: nothing is written any more. */
  readonly crash: () => void;
  /** Holds the thread for so long. */
  readonly block: (durationMs: number) => void;
}

/** What those who pass a failpoint meet. Nothing, until one is set. */
export class Failpoints {
  readonly #options: FailpointsOptions;
  readonly #terms = new Map<FailpointName, Term>();

  constructor(options: FailpointsOptions) {
    this.#options = options;
  }

  /** By name, in its order; an empty text for one that is not set. */
  list(): [FailpointName, string][] {
    return failpointNames.map((name) => [name, this.#terms.get(name)?.text ?? ""]);
  }

  /** Throws RangeError for a name that is none, and for a text that is no term. */
  set(name: string, text: string): void {
    this.#terms.set(known(name), new Term(text));
  }

  /** Several: `raftBeforeSave=sleep("200ms");raftAfterSave=panic`. Throws as set(). */
  setAll(text: string): void {
    const [missing] = this.setKnown(text);
    if (missing !== undefined) known(missing);
  }

  /** As setAll(), but answers the names that are none. */
  setKnown(text: string): string[] {
    const missing: string[] = [];
    for (const each of text.split(";").filter((part) => part !== "")) {
      const equals = each.indexOf("=");
      const name = each.slice(0, equals);
      if (isKnown(name)) this.set(name, each.slice(equals + 1));
      else missing.push(name);
    }
    return missing;
  }

  /** Throws RangeError for a name that is none. */
  remove(name: string): void {
    this.#terms.delete(known(name));
  }

  /** Undefined: nothing is in the way. Throws Error for one that is set to return something; a panic comes at once. */
  pass(name: FailpointName): Promise<void> | undefined {
    const { clock, prng, crash } = this.#options;
    const effect = this.#terms.get(name)?.take(prng);
    switch (effect?.kind) {
      case undefined:
        return undefined;
      case "panic":
        crash();
        return undefined;
      case "return":
        throw new Error(effect.value);
      case "sleep":
        return new Promise((resolve) => clock.after(effect.durationMs, resolve));
    }
  }

  /** For a place within a turn: a sleep holds the thread, as slow work there would. There is nobody to return anything to. */
  passInTurn(name: FailpointName): void {
    const { prng, crash, block } = this.#options;
    const effect = this.#terms.get(name)?.take(prng);
    if (effect?.kind === "panic") crash();
    else if (effect?.kind === "sleep") block(effect.durationMs);
  }
}

function isKnown(name: string): name is FailpointName {
  return (failpointNames as readonly string[]).includes(name);
}

function known(name: string): FailpointName {
  if (!isKnown(name)) throw new RangeError(`there is no failpoint ${JSON.stringify(name)}`);
  return name;
}
