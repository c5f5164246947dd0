/** Prints the result of a scenario for the command-line entry points. */

import type { ScenarioResult } from "./scenarios/scenario.ts";

const VIOLATIONS_SHOWN_MAX = 20;

/** Prints the statistics and violations of a result. Returns true if there are no violations. */
export function report({ stats, violations }: ScenarioResult): boolean {
  for (const [title, value] of Object.entries(stats)) console.log(`  ${title}: ${value}`);
  for (const violation of violations.slice(0, VIOLATIONS_SHOWN_MAX)) console.log(`  VIOLATION: ${violation}`);
  const left = violations.length - VIOLATIONS_SHOWN_MAX;
  if (left > 0) console.log(`  and ${left} more`);
  return violations.length === 0;
}

/** Returns the result of a scenario that threw `error`. */
export function resultFromError(error: unknown): ScenarioResult {
  return { violations: [`unexpected error: ${error instanceof Error ? error.stack : error}`], stats: {} };
}
