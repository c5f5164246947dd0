import type { ScenarioResult } from "./scenarios/scenario.ts";

const VIOLATIONS_SHOWN_MAX = 20;

/** Prints figures and violations; answers whether there are none of these. */
export function report({ figures, violations }: ScenarioResult): boolean {
  for (const [title, figure] of Object.entries(figures)) console.log(`  ${title}: ${figure}`);
  for (const violation of violations.slice(0, VIOLATIONS_SHOWN_MAX)) console.log(`  VIOLATION: ${violation}`);
  const left = violations.length - VIOLATIONS_SHOWN_MAX;
  if (left > 0) console.log(`  and ${left} more`);
  return violations.length === 0;
}

/** What a run that threw found. */
export function broken(error: unknown): ScenarioResult {
  return { violations: [`broken: ${error instanceof Error ? error.stack : error}`], figures: {} };
}
