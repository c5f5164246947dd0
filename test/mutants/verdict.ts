/** Classifies the outcome of each trial and formats it for the console. */

import type { Area, Mutant } from "./mutant.ts";
import type { TrialOutcome } from "./trial-process.ts";

/** A mutant and the outcome of its trial. */
export interface Verdict {
  readonly area: Area;
  readonly mutant: Mutant;
  readonly outcome: TrialOutcome;
}

/** "wrong" means that the mutant is invalid code, or was killed although it is declared equivalent. */
export type Judgement = "killed" | "survived" | "equivalent" | "wrong";

export function judge({ mutant, outcome }: Verdict): Judgement {
  if (outcome.kind === "broken") return "wrong";
  if (mutant.equivalent === undefined) return outcome.kind;
  return outcome.kind === "survived" ? "equivalent" : "wrong";
}

export function describeVerdict(verdict: Verdict): string {
  const { mutant, outcome } = verdict;
  const seconds = (outcome.tookMs / 1000).toFixed(1).padStart(6);
  const line = `${judge(verdict).padEnd(10)} ${seconds} s  ${String(mutant.number).padStart(3)} ${mutant.rule}`;
  if (outcome.kind === "survived") return line;
  if (outcome.kind === "broken") return `${line}\n    invalid mutant: ${outcome.why}`;
  const surprise = mutant.equivalent === undefined ? "" : `; the mutant is declared equivalent`;
  return `${line}\n    ${outcome.by}${surprise}\n    ${outcome.why}`;
}

/** Returns the summary line, such as "9 killed, 1 survived, 0 equivalent: score 90.0 %". */
export function describeScore(verdicts: readonly Verdict[]): string {
  const count = (judgement: Judgement): number => verdicts.filter((each) => judge(each) === judgement).length;
  const [killed, survived, equivalent, wrong] = [
    count("killed"),
    count("survived"),
    count("equivalent"),
    count("wrong"),
  ];
  const score = (100 * killed) / Math.max(1, killed + survived + wrong);
  const rest = wrong === 0 ? "" : `, ${wrong} invalid or wrongly declared equivalent`;
  return `${killed} killed, ${survived} survived, ${equivalent} equivalent${rest}: score ${score.toFixed(1)} %`;
}
