import type { Prng } from "../../lib/prng.ts";
import { parseDurationMs } from "../config/index.ts";

/** What happens to whoever passes a failpoint; undefined: nothing. */
export type Effect =
  | { readonly kind: "panic" }
  | { readonly kind: "sleep"; readonly durationMs: number }
  | { readonly kind: "return"; readonly value: string };

interface Step {
  readonly effect: Effect | undefined;
  readonly percent: number;
  timesLeft: number;
}

/** In so many parts a chance is told. */
const PARTS = 1_000_000;
/** [PERCENT% or COUNT*]ACTION[(ARGUMENT)] */
const stepText =
  /(?:(\d+(?:\.\d+)?)%|(\d+)\*)?(off|panic|sleep|return)(?:\(("(?:[^"\\]|\\.)*"|[^()"]*)\))?(->|$)/y;

/** What a failpoint is set to, as gofail writes it: `sleep("3s")`, `panic`, `2*return("no space")->5%sleep(100)`. */
export class Term {
  readonly text: string;
  readonly #steps: readonly Step[];

  /** Throws RangeError for a text that gofail would refuse, and for its actions `print` and `break`, which do nothing here. */
  constructor(text: string) {
    this.text = text;
    this.#steps = parse(text);
  }

  /** The first step whose turn it is has its effect. */
  take(prng: Prng): Effect | undefined {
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
    if (match === null) throw new RangeError(`${JSON.stringify(text)} is no term of a failpoint`);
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
        : parseDurationMs({ text: argument, source: "sleep of a failpoint" });
      return { kind: "sleep", durationMs };
    }
  }
}

function unquoted(text: string): string {
  return text.startsWith('"') ? (JSON.parse(text) as string) : text;
}
