/** The stored results of a release: one JSON file for each commit. */
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Counts } from "../output.ts";

/**
 * An attempt is stored as "not run" when it is chosen, and as "interrupted" before it starts. A runner that is killed
 * therefore leaves no step that appears to have passed.
 */
export type Verdict = "not run" | "interrupted" | "failed" | "skipped" | "partly skipped" | "passed";

export interface Attempt {
  readonly step: string;
  readonly commit: string;
  verdict: Verdict;
  startedAt?: string;
  seconds?: number;
  counts?: Counts;
  skipReasons?: string[];
  quotes?: string[];
}

export interface Results {
  readonly commit: string;
  seed: string;
  /** An earlier commit, whose results count for the steps that have no attempt at this commit. */
  from?: string;
  tools: string[];
  readonly attempts: Attempt[];
}

export function verdictOf({ passed, failed, skipped }: Counts): Verdict {
  if (failed > 0) return "failed";
  if (passed === 0) return "skipped";
  return skipped > 0 ? "partly skipped" : "passed";
}

/** Returns whether a step has run to its end without a failure. */
export const isDone = (attempt: Attempt | undefined): boolean =>
  attempt?.verdict === "passed" || attempt?.verdict === "partly skipped";

/** Returns the attempts at a step in the results of several commits, oldest first. */
export const attemptsAt = (step: string, history: readonly Results[]): Attempt[] =>
  history.flatMap(({ attempts }) => attempts.filter((attempt) => attempt.step === step));

export class ResultStore {
  readonly #folder: string;

  constructor(folder: string) {
    this.#folder = folder;
  }

  read(commit: string): Results | undefined {
    const path = this.#pathOf(commit);
    return existsSync(path) ? JSON.parse(readFileSync(path, "utf8")) : undefined;
  }

  write(results: Results): void {
    mkdirSync(this.#folder, { recursive: true });
    const path = this.#pathOf(results.commit);
    writeFileSync(`${path}.tmp`, `${JSON.stringify(results, undefined, 2)}\n`, { flush: true });
    renameSync(`${path}.tmp`, path);
  }

  /** Returns the results that `results` continues, oldest first, followed by `results`. */
  historyOf(results: Results): Results[] {
    const earlier = results.from === undefined ? undefined : this.read(results.from);
    return [...(earlier === undefined ? [] : this.historyOf(earlier)), results];
  }

  #pathOf(commit: string): string {
    return join(this.#folder, `${commit}.json`);
  }
}
