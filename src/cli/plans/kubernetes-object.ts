/** Names the Kubernetes object that a step writes, and shortens its diff for a question. */

import {
  isKubernetesObject,
  type KubernetesObject,
  locate,
  objectNameOf,
  parseKubernetesKey,
  viewObject,
} from "../../kubernetes/index.ts";
import { EMPTY, toBytes } from "../../lib/bytes.ts";
import { countText } from "../../lib/text/format.ts";
import { isMerge, type Step } from "../../plan/index.ts";
import { classifyValue } from "../../undo/index.ts";
import { keyText } from "../framework/output/escape.ts";
import { objectDiffLines, valueDiffLines } from "../framework/terminal/unified-diff.ts";

/** Maximum number of lines of one object's diff above a question, and their maximum length. */
const DIFF_LINES_MAX = 24;
const DIFF_LINE_LENGTH_MAX = 240;

export function kubernetesObjectOf({ key, before, after }: Step): KubernetesObject | undefined {
  return isKubernetesObject(key, after ?? before ?? "")
    ? parseKubernetesKey(keyText(toBytes(key)), after ?? before)
    : undefined;
}

/** Returns the kind, the namespace and the name of a step's object, or else its key. */
export function subjectOf(step: Step): string {
  const name = kubernetesObjectOf(step) && objectNameOf(step.key, step.after ?? step.before);
  return keyText(toBytes(name ?? step.key));
}

/** Returns whether a step needs no attention, because a controller maintains its object or has cleaned it up. */
export async function isRoutineObject({
  action,
  key,
  before,
  after,
  remark,
  isLoss,
}: Step): Promise<boolean> {
  const value = after ?? before;
  if (value === undefined || isLoss) return false;
  const { isDerived, isReplaceable } = await classifyValue(key, value);
  if (action !== "kept") return isDerived && action === "create" && remark === undefined;
  // Any other object that exists may be terminating unnoticed.
  return isReplaceable || before === undefined || locate(key)?.resource === "jobs";
}

/** Returns the start of the diff of a step's object or merged value, and whether that is all of it. */
export async function shortDiffOf({
  key,
  before,
  after,
  remark,
}: Step): Promise<{ lines: string[]; isWhole: boolean }> {
  const view = await viewObject(key, before, after);
  const diff = view
    ? objectDiffLines(view)
    : isMerge({ remark })
      ? valueDiffLines(toBytes(before ?? EMPTY), toBytes(after ?? EMPTY))
      : [];
  const all = diff.flatMap((line, index) => (line.startsWith("@@") ? (index === 0 ? [] : " ...") : line));
  const lines = all
    .slice(0, DIFF_LINES_MAX)
    .map((line) => (line.length > DIFF_LINE_LENGTH_MAX ? `${line.slice(0, DIFF_LINE_LENGTH_MAX)}...` : line));
  if (all.length > lines.length) lines.push(` ... and ${countText(all.length - lines.length, "more line")}`);
  return {
    lines: lines.map((line) => `  ${line}`),
    isWhole: all.every((line, index) => line === lines[index]),
  };
}
