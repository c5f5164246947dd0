/** The failures that the engine detects itself. Each adapter adds the advice that suits its users. */

import type { Gap } from "../lib/api/change-query.ts";
import type { ByteString } from "../lib/text/byte-string.ts";
import { countText } from "../lib/text/format.ts";

/** kube-controller-manager could delete the restored objects again. */
export interface ManagerProblem {
  readonly kind: "controllerManager";
  /** Only a manager that is "running" may be paused. */
  readonly state: "running" | "embedded" | "unreadable" | "paused" | "lost";
}

export type UndoProblem =
  | ManagerProblem
  /** Revisions cannot be read. They are ordered newest first. */
  | { readonly kind: "gap"; readonly gaps: readonly Gap[] }
  | { readonly kind: "excluded"; readonly prefix: ByteString }
  | { readonly kind: "severalNotes"; readonly notes: readonly string[] }
  | {
      readonly kind: "unreadableNamespace" | "noNamespaceDeletion";
      readonly namespace: string;
      readonly gaps: readonly Gap[];
    }
  /** The deletions are ordered oldest first. */
  | {
      readonly kind: "severalNamespaces";
      readonly deletions: readonly { readonly id: string; readonly when: string }[];
    }
  | { readonly kind: "futureRevision"; readonly latest: number }
  | { readonly kind: "carriedOut"; readonly key: ByteString }
  | {
      readonly kind:
        | "unaccepted"
        | "wrongId"
        | "nothingSelected"
        | "otherKeys"
        | "tooLarge"
        | "discontinuity"
        | "stillDeleting";
    };

export class UndoError extends Error {
  override readonly name = "UndoError";
  readonly problem: UndoProblem;

  constructor(problem: UndoProblem, message: string) {
    super(message);
    this.problem = problem;
  }
}

export const THINNED_TEXT = "cannot be undone, because the change log has thinned the values before them";

export function gapError(gaps: readonly Gap[]): UndoError {
  const reason = gaps.every(({ isBeforeGrant }) => isBeforeGrant)
    ? "precede your grant, and only root or a user with an earlier grant can read them"
    : "have been compacted, and are not in a change log";
  const problem = gaps[0]?.thinned ? THINNED_TEXT : reason;
  const message = `the changes ${gaps.map(gapText).join(" and ")} ${problem}`;
  return new UndoError({ kind: "gap", gaps }, message);
}

export function excludedError(prefix: ByteString): UndoError {
  const message = `the changes under ${quoted(prefix)} cannot be read, because --change-log-exclude leaves them out of the change log`;
  return new UndoError({ kind: "excluded", prefix }, message);
}

/** Returns a phrase that continues "the changes", with the times of the gap if they are known. */
export function gapText({ from, to, fromTimeMs, toTimeMs, isStart, isBeforeGrant, thinned }: Gap): string {
  if (thinned !== undefined) {
    const { keys, keyCount } = thinned;
    const rest = keyCount > keys.length ? ` and ${countText(keyCount - keys.length, "other key")}` : "";
    return `to ${keys.map(quoted).join(", ")}${rest} from revision ${from} on`;
  }
  const [first, last] = [fromTimeMs, toTimeMs].map((timeMs) => timeMs > 0 && new Date(timeMs).toISOString());
  const whose = isBeforeGrant ? " of the keys that you were given later" : "";
  if (isStart) return `before revision ${to + 1}${last ? ` (${last})` : ""}${whose}`;
  return `of the revisions ${from} to ${to}${last ? ` (${first ? `${first} to` : "before"} ${last})` : ""}`;
}

function quoted(key: ByteString): string {
  return JSON.stringify(new TextDecoder().decode(Uint8Array.from(key, (byte) => byte.charCodeAt(0))));
}
