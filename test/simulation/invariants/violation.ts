/** Reporting of invariant violations. */

/** The error thrown when an invariant is violated. Its message has the invariant's name and the details. */
export class InvariantViolation extends Error {
  override readonly name = "InvariantViolation";
  readonly invariant: string;

  constructor(invariant: string, detail: string) {
    super(`${invariant}: ${detail}`);
    this.invariant = invariant;
  }
}

/** Remembers the first violation, because the member under test may catch the thrown error. */
export class ViolationRecorder {
  first: InvariantViolation | undefined;

  fail(invariant: string, detail: string): never {
    const error = new InvariantViolation(invariant, detail);
    this.first ??= error;
    throw error;
  }

  /**
   * Runs a check without interrupting the member's work. The simulation picks up any violation after the
   * current event.
   */
  guard(check: () => void): void {
    try {
      check();
    } catch (error) {
      if (!(error instanceof InvariantViolation)) throw error;
    }
  }
}
