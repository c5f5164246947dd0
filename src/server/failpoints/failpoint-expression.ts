/**
 * Parses and evaluates the expressions with which a test chooses the fault to inject, such as `panic` or
 * `5%sleep(100)`. The syntax is that of gofail, etcd's fault injection library.
 */

import type { Prng } from "../../lib/prng.ts";
import { parseDurationMs } from "../config/index.ts";

/** The fault that is injected when execution reaches a failpoint (a named place in the code). */
export type Effect =
  | { readonly kind: "panic" }
  | { readonly kind: "sleep"; readonly durationMs: number }
  | { readonly kind: "return"; readonly value: string };

interface Step {
  readonly effect: Effect | undefined;
  readonly percent: number;
  timesLeft: number;
}

/** Granularity of the random draw that decides whether a failpoint fires: one in a million. */
const PARTS = 1_000_000;
/**
 * Matches one step of a failpoint expression, such as `2*sleep(100)` or `5%panic`. Steps are separated by
 * "->".
 */
const stepText =
  /(?:(\d+(?:\.\d+)?)%|(\d+)\*)?(off|panic|sleep|return)(?:\(("(?:[^"\\]|\\.)*"|[^()"]*)\))?(->|$)/y;

/**
 * A failpoint expression in gofail's syntax, such as `sleep("3s")`, `panic` or `2*return("no
 * space")->5%sleep(100)`.
 */
export class FailpointExpression {
  readonly text: string;
  readonly #steps: readonly Step[];

  /**
   * Parses a failpoint expression. Throws if it is invalid or uses gofail's `print` or `break` action, which
   * are not supported.
   */
  constructor(text: string) {
    this.text = text;
    this.#steps = parse(text);
  }

  /**
   * Returns what the failpoint should do now that execution has reached it, or undefined for nothing. The
   * steps of an expression such as `2*sleep(100)->5%panic` are tried in order. The first step whose repeat
   * count and probability allow it is chosen.
   */
  evaluate(prng: Prng): Effect | undefined {
    for (const step of this.#steps) {
      if (step.timesLeft <= 0 || prng.below(PARTS) >= (step.percent / 100) * PARTS) continue;
      step.timesLeft--;
      return step.effect;
    }
    return undefined;
  }
}

function parse(text: string): Step[] {
  const steps: Step[] = [];
  stepText.lastIndex = 0;
  for (let end = ""; end !== "" || steps.length === 0; ) {
    const match = stepText.exec(text);
    if (match === null) throw new RangeError(`${JSON.stringify(text)} is not a valid failpoint expression`);
    const [, percent, count, action, argument = "", next] = match;
    steps.push({
      effect: effectOf(action as "off" | Effect["kind"], unquoted(argument)),
      percent: Number(percent ?? 100),
      timesLeft: count === undefined ? Number.POSITIVE_INFINITY : Number(count),
    });
    end = next!;
  }
  return steps;
}

function effectOf(action: "off" | Effect["kind"], argument: string): Effect | undefined {
  switch (action) {
    case "off":
      return undefined;
    case "panic":
      return { kind: "panic" };
    case "return":
      return { kind: "return", value: argument };
    case "sleep": {
      const isNumber = /^\d+$/.test(argument);
      const durationMs = isNumber
        ? Number(argument)
        : parseDurationMs({ text: argument, source: "failpoint sleep duration" });
      return { kind: "sleep", durationMs };
    }
  }
}

function unquoted(text: string): string {
  return text.startsWith('"') ? (JSON.parse(text) as string) : text;
}
