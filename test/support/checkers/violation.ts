/** The result type that all history checkers share. */

/** A violated guarantee. `detail` gives the evidence: revisions, keys and times. */
export interface Violation {
  readonly guarantee: string;
  readonly detail: string;
}

/** Formats up to `max` violations, one per line, for a failure message. */
export function describeViolations(violations: readonly Violation[], max = 10): string {
  const lines = violations.slice(0, max).map(({ guarantee, detail }) => `${guarantee}: ${detail}`);
  if (violations.length > max) lines.push(`and ${violations.length - max} more`);
  return lines.join("\n");
}
