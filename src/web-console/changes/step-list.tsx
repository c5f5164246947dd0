/** Lists the keys of a plan or a result, with one line each. Keys with the same action and remarks form a group, and harm comes first. */

import { useMemo, useState } from "preact/hooks";
import { UNKNOWN_AUTHOR } from "../../history/index.ts";
import { hasObjectView, objectNameOf } from "../../kubernetes/index.ts";
import { countText } from "../../lib/text/format.ts";
import { isHarmful, isMerge, isWrite, type Outcome, type Step } from "../../plan/index.ts";
import { Badge, Icon } from "../components/index.ts";
import { DiffLines, KeyText, PlainText, ValueText } from "../keys/display.tsx";
import { decodeUtf8 } from "../keys/model/bytes.ts";
import { ShortList, toggled } from "./short-list.tsx";

/** Longer values are shown only as a diff, because an excerpt would hide further differences. */
const SHOWN_VALUE_BYTES = 24;
/** The same limit for the values of a conflict, which have lines of their own. */
const CONFLICT_VALUE_BYTES = 200;

type Label = Outcome | "left out";
export type Row = readonly [step: Step, label: Label];

/** The colour of each label, in the order of the groups that do no harm. */
const tones = {
  unknown: "warning",
  pending: "warning",
  conflict: "warning",
  leased: "warning",
  kept: "warning",
  "left out": "neutral",
  delete: "bad",
  overwrite: "accent",
  create: "good",
  unchanged: "neutral",
} as const satisfies Record<Label, string>;

export const keysText = (count: number) => countText(count, "key");

/** The keys that the user has left out of a plan. */
export interface LeftOut {
  readonly keys: ReadonlySet<string>;
  readonly onChange: (keys: ReadonlySet<string>) => void;
}

interface Group {
  readonly label: Label;
  readonly remark: string;
  readonly isHarm: boolean;
  readonly steps: Step[];
}

export function StepList({ rows, leftOut }: { readonly rows: readonly Row[]; readonly leftOut?: LeftOut }) {
  const groups = useMemo(() => groupsOf(rows), [rows]);
  return (
    <>
      {groups.map((group) => (
        <StepGroup
          key={group.label + group.remark}
          {...group}
          leftOut={isWrite(group.label) ? leftOut : undefined}
        />
      ))}
    </>
  );
}

function groupsOf(rows: readonly Row[]): Group[] {
  const groups = new Map<string, Group>();
  for (const [step, label] of rows) {
    const remark = remarkOf(step, label);
    const group = groups.get(label + remark) ?? {
      label,
      remark,
      isHarm: isWrite(label) && isHarmful(step),
      steps: [],
    };
    group.steps.push(step);
    groups.set(label + remark, group);
  }
  for (const { steps } of groups.values()) steps.sort((left, right) => (left.key < right.key ? -1 : 1));
  const order = Object.keys(tones);
  return [...groups.values()].sort(
    (left, right) =>
      +right.isHarm - +left.isHarm ||
      +!left.remark - +!right.remark ||
      order.indexOf(left.label) - order.indexOf(right.label),
  );
}

function remarkOf(
  { action, laterAuthors, keptAuthors, isWantedSelected, remark, isLoss }: Step,
  label: Label,
): string {
  if (label === "conflict")
    return action === label
      ? `keeps a later change by ${laterAuthors?.join(", ") || UNKNOWN_AUTHOR}${remark ? `; ${remark}` : ""}`
      : "keeps a change that was made after the plan was read";
  if (label === "leased") return "only the owner of a lease can write it";
  if (label === "kept") return `${isLoss ? "not undone" : "left to Kubernetes"}; ${remark}`;
  if (label === "unknown") return "may have been written";
  if (label === "pending") return "not written yet";
  if (!isWrite(label)) return "";
  return [
    remark,
    laterAuthors && `discards a later change by ${laterAuthors.join(", ")}`,
    keptAuthors && `goes back only to a change by ${keptAuthors.join(", ")}`,
    isWantedSelected && "the restored value may be a part of the mistake",
  ]
    .filter(Boolean)
    .join("; ");
}

function StepGroup({
  label,
  remark,
  isHarm,
  steps,
  leftOut,
}: Group & { readonly leftOut: LeftOut | undefined }) {
  const text = `${keysText(steps.length)}${remark && `: ${remark}`}`;
  return (
    <div class="step-group">
      <div class="check">
        {leftOut && <Include label={`Include all: ${label} ${text}`} steps={steps} leftOut={leftOut} />}
        <h3>
          <Badge tone={isHarm ? "bad" : tones[label]}>{label}</Badge> <PlainText text={text} />
        </h3>
      </div>
      <ShortList items={steps}>
        {(step) => <StepLine key={step.key} step={step} isWritten={isWrite(label)} leftOut={leftOut} />}
      </ShortList>
    </div>
  );
}

interface IncludeProps {
  readonly label: string;
  readonly steps: readonly Step[];
  readonly leftOut: LeftOut;
}

function Include({ label, steps, leftOut: { keys, onChange } }: IncludeProps) {
  const outCount = steps.filter(({ key }) => keys.has(key)).length;
  return (
    <input
      type="checkbox"
      aria-label={label}
      checked={outCount === 0}
      indeterminate={outCount > 0 && outCount < steps.length}
      onChange={() =>
        onChange(
          toggled(
            keys,
            steps.map(({ key }) => key),
            outCount === 0,
          ),
        )
      }
    />
  );
}

interface StepLineProps {
  readonly step: Step;
  readonly isWritten: boolean;
  readonly leftOut: LeftOut | undefined;
}

function StepLine({ step, isWritten, leftOut }: StepLineProps) {
  // A merged value has never existed, so the user has to see it before confirming.
  const [isOpen, setOpen] = useState(leftOut !== undefined && isMerge(step));
  const { key, before, after } = step;
  const value = after ?? before;
  const name = hasObjectView(key, value) ? objectNameOf(key, value) : undefined;
  return (
    <li class={leftOut?.keys.has(key) ? "step step-left-out" : "step"}>
      <div class="check">
        {leftOut && (
          <Include label={`Include ${decodeUtf8(name ?? key) ?? key}`} steps={[step]} leftOut={leftOut} />
        )}
        <button type="button" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
          <KeyText bytes={name ?? key} />{" "}
          <span class="step-values muted">{isWritten && !name && <Values step={step} />}</span>
          <Icon name={isOpen ? "chevronDown" : "chevronRight"} />
        </button>
      </div>
      {step.action === "conflict" && !name && <ConflictValues step={step} />}
      {isOpen && (
        <DiffLines
          path={key}
          label={isWritten ? "What the undo changes" : "What a write would change"}
          before={before ?? ""}
          after={after ?? ""}
        />
      )}
    </li>
  );
}

function ConflictValues({ step: { key, before, after } }: { readonly step: Step }) {
  const show = (value: string | undefined) => {
    if (value === undefined) return <span class="muted">(no key)</span>;
    // The current value can be a Kubernetes Secret even if the wanted one is not.
    const isShown = value !== "" && value.length <= CONFLICT_VALUE_BYTES && !hasObjectView(key, value);
    return isShown ? <ValueText bytes={value} /> : <span class="muted">({value.length} bytes)</span>;
  };
  return (
    <dl class="conflict-values">
      <dt>Current</dt>
      <dd>{show(before)}</dd>
      <dt>Wanted</dt>
      <dd>{show(after)}</dd>
    </dl>
  );
}

function Values({ step: { before, after } }: { readonly step: Step }) {
  if (before === after) return <>only its lease changes</>;
  const show = (value: string | undefined) =>
    value !== undefined &&
    (value === "" || value.length > SHOWN_VALUE_BYTES ? (
      `(${value.length} bytes)`
    ) : (
      <ValueText bytes={value} />
    ));
  return (
    <>
      {show(before)}
      {before !== undefined && after !== undefined && " → "}
      {show(after)}
    </>
  );
}
