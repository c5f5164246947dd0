/**
 * The registry of failpoints: named places in the server where a test can inject a crash, a delay or an
 * error.
 */

import type { Clock } from "../../lib/clock.ts";
import type { Prng } from "../../lib/prng.ts";
import { FailpointExpression } from "./failpoint-expression.ts";

/** The supported failpoints. Each has the name of the equivalent failpoint in etcd. */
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
  /** Terminates the process immediately, without writing anything more. */
  readonly crash: () => void;
  /** Blocks the thread for the given time. */
  readonly block: (durationMs: number) => void;
}

/**
 * Stores the fault (a crash, a delay or an error) that a test has set for each named place in the server, and
 * injects it when execution reaches that place. These places are called failpoints.
 */
export class Failpoints {
  readonly #options: FailpointsOptions;
  readonly #expressions = new Map<FailpointName, FailpointExpression>();

  constructor(options: FailpointsOptions) {
    this.#options = options;
  }

  /**
   * Returns every failpoint with its expression, sorted by name. The expression is empty if the failpoint is
   * not set.
   */
  list(): [FailpointName, string][] {
    return failpointNames.map((name) => [name, this.#expressions.get(name)?.text ?? ""]);
  }

  /** Sets a failpoint. Throws if the name is unknown or the expression is invalid. */
  set(name: string, text: string): void {
    this.#expressions.set(known(name), new FailpointExpression(text));
  }

  /**
   * Sets several failpoints, for example `raftBeforeSave=sleep("200ms");raftAfterSave=panic`. Throws if a
   * name is unknown or an expression is invalid.
   */
  setAll(text: string): void {
    const [missing] = this.setKnown(text);
    if (missing !== undefined) known(missing);
  }

  /**
   * Sets the failpoints in a list of the form `NAME=EXPRESSION;NAME=EXPRESSION`. Skips unknown failpoint
   * names and returns them.
   */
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

  /** Clears a failpoint. Throws RangeError for an unknown name. */
  remove(name: string): void {
    this.#expressions.delete(known(name));
  }

  /**
   * Injects the fault that a test has set for this failpoint. For the action `sleep`, returns a promise to
   * wait for. The action `return` throws an Error, and `panic` crashes the process. Returns undefined if the
   * failpoint has no effect.
   */
  trigger(name: FailpointName): Promise<void> | undefined {
    const { clock, prng, crash } = this.#options;
    const effect = this.#expressions.get(name)?.evaluate(prng);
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

  /**
   * Injects the fault that a test has set for this failpoint, for callers that cannot await. The action
   * `sleep` blocks the thread, as slow work would. The action `return`, which injects an error, is ignored.
   */
  triggerSync(name: FailpointName): void {
    const { prng, crash, block } = this.#options;
    const effect = this.#expressions.get(name)?.evaluate(prng);
    if (effect?.kind === "panic") crash();
    else if (effect?.kind === "sleep") block(effect.durationMs);
  }
}

function isKnown(name: string): name is FailpointName {
  return (failpointNames as readonly string[]).includes(name);
}

function known(name: string): FailpointName {
  if (!isKnown(name)) throw new RangeError(`unknown failpoint ${JSON.stringify(name)}`);
  return name;
}
