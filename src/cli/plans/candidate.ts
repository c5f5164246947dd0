/** Decides what `import` and `mirror` do with each key. */

import type { KeyValue } from "../../client/index.ts";
import type { ByteString } from "../../lib/bytes.ts";
import { hexId } from "../../lib/text/format.ts";
import type { KeyAction, Plan, StepRemarks } from "../../plan/index.ts";
import type { Origin } from "./origin.ts";

/** The content of a key that exists. */
export interface KeyContent {
  /** The value, in any lossless encoding that is the same for all states of the key. */
  readonly value: string;
  readonly hasLease: boolean;
}

interface SeenState {
  /** The key's modification revision, or 0 if the key did not exist. */
  readonly modRevision: number;
  /** True if the history has a later change. Only the history shows that a key was created and deleted again. */
  readonly isSuperseded?: boolean;
}

/** A key that may have to change. */
export interface Candidate extends Pick<StepRemarks, "laterAuthors" | "remark"> {
  readonly key: ByteString;
  /** The state to establish, or undefined if the key should not exist. */
  readonly wanted: KeyContent | undefined;
  readonly current: KeyValue | undefined;
  /** The state that the user saw. The default is `current`, which the plan shows. */
  readonly seen?: SeenState | undefined;
  /**
   * Permits a put of a key that has a lease. It is the ID of the lease to attach in hexadecimal, or "current" if
   * the key keeps the lease that it has.
   */
  readonly lease?: string | undefined;
  /** The place in the input of an import, for error messages. */
  readonly origin?: Origin | undefined;
}

/** Adds the step for a key, and returns its action. */
export function addCandidate(plan: Plan, candidate: Candidate): KeyAction {
  const { key, wanted, current, lease, origin, laterAuthors, remark } = candidate;
  const action = actionFor(candidate);
  const [before, after] = [current?.message.value, wanted?.value as ByteString | undefined];
  if (action === "unchanged") plan.counts.unchanged++;
  else
    plan.addStep({
      action,
      key,
      modRevision: current?.revision ?? 0,
      before,
      after,
      lease,
      origin,
      laterAuthors,
      remark,
    });
  return action;
}

/** Returns what to do with a key. A key that needs no write is never a conflict. */
export function actionFor({ wanted, current, seen, lease }: Candidate): KeyAction {
  if (hasWantedState({ wanted, current, lease })) return "unchanged";
  if (lease === undefined && (wanted?.hasLease || contentOf(current)?.hasLease)) return "leased";
  if (seen && (seen.isSuperseded || seen.modRevision !== (current?.revision ?? 0))) return "conflict";
  if (wanted === undefined) return "delete";
  return current === undefined ? "create" : "overwrite";
}

function hasWantedState({
  wanted,
  current,
  lease,
}: Pick<Candidate, "wanted" | "current" | "lease">): boolean {
  if (wanted === undefined || current === undefined) return wanted === current;
  if (wanted.value !== current.message.value) return false;
  // A key with another lease than the one to attach is overwritten.
  return lease === undefined
    ? wanted.hasLease === (current.lease !== 0n)
    : lease === "current" || lease === hexId(current.lease);
}

export function contentOf(kv: KeyValue | undefined): KeyContent | undefined {
  return kv && { value: kv.message.value, hasLease: kv.lease !== 0n };
}
