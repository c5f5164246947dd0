/** Prints the result of a scenario for the command-line entry points. */

import type { ScenarioResult } from "./scenarios/scenario.ts";

/** The limit applies to each kind, so that many outages cannot hide one lost write. */
const SHOWN_PER_KIND_MAX = 3;

const kindOf = (violation: string): string => violation.split(/[\d;"\n]/, 1)[0]!;

/** Prints the statistics and violations of a result. Returns true if there are no violations. */
export function report({ stats, violations }: ScenarioResult): boolean {
  for (const [title, value] of Object.entries(stats)) console.log(`  ${title}: ${value}`);
  for (const kind of new Set(violations.map(kindOf))) {
    const alike = violations.filter((violation) => kindOf(violation) === kind);
    for (const violation of alike.slice(0, SHOWN_PER_KIND_MAX)) console.log(`  VIOLATION: ${violation}`);
    if (alike.length > SHOWN_PER_KIND_MAX)
      console.log(`  and ${alike.length - SHOWN_PER_KIND_MAX} more like it`);
  }
  return violations.length === 0;
}

/** Returns the result of a scenario that threw `error`. */
export function resultFromError(error: unknown): ScenarioResult {
  return { violations: [`unexpected error: ${error instanceof Error ? error.stack : error}`], stats: {} };
}
