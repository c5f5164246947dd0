/**
 * The registry of failpoints: named places in the server where a test can inject a crash, a delay or an
 * error.
 */

import type { Clock } from "../../lib/clock.ts";
import type { Prng } from "../../lib/prng.ts";
import { parseDurationMs } from "../config/index.ts";

/**
 * The supported failpoints. Each has the name of the equivalent failpoint in etcd, and is reached:
 *
 * - `applyBeforeOpenSnapshot`, `applyAfterOpenSnapshot`: before and after a received snapshot is opened for installation.
 * - `beforeApplyOne*`: once before each batch of committed entries is applied.
 * - `beforeCheckpointInLeaseRenew`: before a lease is renewed.
 * - `beforeWritebackBuf` (synchronous): after a revision is written, and before any reader or watcher can see it.
 * - `compactAfterAcquiredBatchTxLock` (synchronous): at the start of a compaction batch.
 * - `compactBeforeSetFinishedCompact` (synchronous): after a compaction has removed its records, and before it is recorded as finished.
 * - `defrag*`: before a defragmentation.
 * - `raftBeforeSave`: before each iteration of the Raft loop, with or without entries. A sleep also delays heartbeats and reads.
 * - `raftAfterSave`: after entries are durable, and before the node is notified. A sleep simulates a stalled disk.
 * - `raftBeforeSaveSnap`, `raftAfterSaveSnap`: before and after the member saves its own snapshot.
 * - `snapDB*`: after a received snapshot is written, and before it is installed.
 */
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
   * wait for. The action `return` throws an I/O error, and `panic` crashes the process. Returns undefined if the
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
        // Without a system error code, the error would count as a bug, and the client would not receive it.
        throw Object.assign(new Error(effect.value), { code: "EIO" });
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

/** The fault that is injected when execution reaches a failpoint (a named place in the code). */
type Effect =
  | { readonly kind: "panic" }
  | { readonly kind: "sleep"; readonly durationMs: number }
  | { readonly kind: "return"; readonly value: string };

interface Step {
  readonly effect: Effect | undefined;
  readonly percent: number;
  timesLeft: number;
}

/** Granularity of the random draw that decides whether a failpoint fires: one in a million. */
const PARTS = 1_000_000;
/**
 * Matches one step of a failpoint expression, such as `2*sleep(100)` or `5%panic`. Steps are separated by
 * "->".
 */
const stepText =
  /(?:(\d+(?:\.\d+)?)%|(\d+)\*)?(off|panic|sleep|return)(?:\(("(?:[^"\\]|\\.)*"|[^()"]*)\))?(->|$)/y;

/**
 * A failpoint expression in the syntax of gofail, etcd's fault injection library, such as `sleep("3s")`, `panic` or `2*return("no
 * space")->5%sleep(100)`.
 */
export class FailpointExpression {
  readonly text: string;
  readonly #steps: readonly Step[];

  /**
   * Parses a failpoint expression. Throws if it is invalid or uses gofail's `print` or `break` action, which
   * are not supported.
   */
  constructor(text: string) {
    this.text = text;
    this.#steps = parse(text);
  }

  /**
   * Returns what the failpoint should do now that execution has reached it, or undefined for nothing. The
   * steps of an expression such as `2*sleep(100)->5%panic` are tried in order. The first step whose repeat
   * count and probability allow it is chosen.
   */
  evaluate(prng: Prng): Effect | undefined {
    for (const step of this.#steps) {
      if (step.timesLeft <= 0 || prng.below(PARTS) >= (step.percent / 100) * PARTS) continue;
      step.timesLeft--;
      return step.effect;
    }
    return undefined;
  }
}

function parse(text: string): Step[] {
  const steps: Step[] = [];
  stepText.lastIndex = 0;
  for (let end = ""; end !== "" || steps.length === 0;) {
    const match = stepText.exec(text);
    if (match === null) throw new RangeError(`${JSON.stringify(text)} is not a valid failpoint expression`);
    const [, percent, count, action, argument = "", next] = match;
    steps.push({
      effect: effectOf(action as "off" | Effect["kind"], unquoted(argument)),
      percent: Number(percent ?? 100),
      timesLeft: count === undefined ? Number.POSITIVE_INFINITY : Number(count),
    });
    end = next!;
  }
  return steps;
}

function effectOf(action: "off" | Effect["kind"], argument: string): Effect | undefined {
  switch (action) {
    case "off":
      return undefined;
    case "panic":
      return { kind: "panic" };
    case "return":
      return { kind: "return", value: argument };
    case "sleep": {
      const isNumber = /^\d+$/.test(argument);
      const durationMs = isNumber
        ? Number(argument)
        : parseDurationMs({ text: argument, source: "failpoint sleep duration" });
      return { kind: "sleep", durationMs };
    }
  }
}

function unquoted(text: string): string {
  return text.startsWith('"') ? (JSON.parse(text) as string) : text;
}
