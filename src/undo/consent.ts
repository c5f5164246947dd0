/** A plan with a caveat that needs consent is written only if the user has accepted that caveat. The plan carries it, so no adapter can omit it. */

import { gapError, UndoError } from "../history/index.ts";
import type { ConsentNeed, Plan } from "../plan/index.ts";
import { type Caveat, caveatText } from "./caveats.ts";

/** The words with which an adapter asks for consent. */
export interface ConsentText {
  /** Continues "Do you want to". */
  readonly action: string;
  /** The label of a checkbox. */
  readonly label: string;
}

export function needsConsent({ effect }: Caveat): boolean {
  return effect === "needsConsent";
}

export function consentNeedsOf(caveats: readonly Caveat[]): ConsentNeed[] {
  return caveats.filter(needsConsent).map((caveat) => ({
    kind: caveat.kind,
    sentence: caveatText(caveat).sentence,
    gap: caveat.kind === "gap" ? caveat.gap : undefined,
  }));
}

/** @param caveats - The caveats that need consent. */
export function consentText(caveats: readonly Caveat[]): ConsentText {
  return caveats.every(({ kind }) => kind === "gap")
    ? { action: "leave those out", label: "Undo only the changes that can be read" }
    : { action: "undo anyway", label: "Undo anyway" };
}

/**
 * Consent covers a kind of caveat, because the plan can be made again between the question and the write.
 * @throws UndoError if the plan has a caveat that needs consent, and that is not accepted.
 */
export function assertAccepted({ consentNeeds }: Plan, accepted: readonly Caveat[] = []): void {
  const open = consentNeeds.filter((need) => !accepted.some(({ kind }) => kind === need.kind));
  if (open.length === 0) return;
  // An error gives one reason, and missing revisions are the larger loss.
  const gaps = open.flatMap(({ gap }) => gap ?? []);
  const lost = gaps.filter(({ thinned }) => thinned === undefined);
  if (gaps.length > 0) throw gapError(lost.length > 0 ? lost : gaps);
  const sentences = open.map(({ sentence }) => sentence).join(" ");
  throw new UndoError({ kind: "unaccepted" }, `the plan needs consent: ${sentences.replace(/\.$/, "")}`);
}
