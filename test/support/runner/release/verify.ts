/** Runs the steps of a release that the current commit has not passed yet, stores each result, and writes the report. */
import { spawnSync } from "node:child_process";
import { appendFileSync, mkdirSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { skipReasons } from "../output.ts";
import type { Step } from "../plans.ts";
import { runStep } from "../step.ts";
import { describeOutcome, outcomesOf, reportOf, tallyOf } from "./report.ts";
import { type Attempt, attemptsAt, isDone, ResultStore, type Results, verdictOf } from "./results.ts";

/** The only folder that may differ from the commit, because steps write their reports there. */
const REPORTS = "docs/reports";

export interface ReleaseOptions {
  /** The root of the Git checkout. */
  readonly root: string;
  readonly stepsOf: (seed: string) => readonly Step[];
  /** The seed for a commit that has no results yet. A rerun keeps the seed, so that it cannot avoid a failure. */
  readonly seed: string;
  /** Runs exactly the steps whose names match, even if they have passed. */
  readonly only?: RegExp | undefined;
  /** An earlier commit, whose results count for the steps that do not run again. */
  readonly from?: string | undefined;
  /** Is called once before the first step. Returns the versions of the tools. */
  readonly prepare: () => readonly string[];
  readonly print: (text: string) => void;
  /** Stops the running step, and starts no other. */
  readonly signal: AbortSignal;
}

/** A mistake in the options or in the state of the checkout. */
export class ReleaseError extends Error {}

function git(root: string, ...args: string[]): string {
  const { status, stdout, stderr, error } = spawnSync("git", args, { cwd: root, encoding: "utf8" });
  if (status !== 0) throw new ReleaseError(`git ${args.join(" ")} failed: ${error?.message ?? stderr}`);
  return stdout.trimEnd();
}

/** The logs are large and name the host's paths, so they stay out of the repository. */
const logFolderOf = (root: string, commit: string): string =>
  resolve(root, git(root, "rev-parse", "--git-common-dir"), "release-logs", commit);

function assertUnchanged(root: string, commit: string): void {
  const head = git(root, "rev-parse", "HEAD");
  if (head !== commit)
    throw new ReleaseError(
      `the checkout moved from ${commit} to ${head} during a step\nStart the run again.`,
    );
  const changes = git(root, "status", "--porcelain", "--untracked-files=all", "--", `:!${REPORTS}`);
  if (changes !== "")
    throw new ReleaseError(
      `these files differ from commit ${commit}:\n${changes}\nCommit or remove the changes.`,
    );
}

/** Returns the stored results of `commit`, or new ones. */
function openResults(store: ResultStore, commit: string, { root, seed, from }: ReleaseOptions): Results {
  const results = store.read(commit) ?? { commit, seed, tools: [], attempts: [] };
  if (from === undefined) return results;
  const earlier = store.read(git(root, "rev-parse", "--verify", `${from}^{commit}`));
  if (earlier === undefined)
    throw new ReleaseError(
      `--from ${from} has no results in ${REPORTS}/release\nName a commit that a release run has tested.`,
    );
  if (earlier.commit === commit || git(root, "merge-base", earlier.commit, commit) !== earlier.commit)
    throw new ReleaseError(`--from ${from} is not an ancestor of ${commit}\nName a commit before the fix.`);
  results.from = earlier.commit;
  if (results.attempts.length === 0) results.seed = earlier.seed;
  return results;
}

/** Returns the attempt at `step` that has not started yet, and adds one if there is none. */
function enqueue({ commit, attempts }: Results, step: Step): Attempt {
  const waiting = attempts.find((attempt) => attempt.step === step.name && attempt.verdict === "not run");
  const attempt = waiting ?? { step: step.name, commit, verdict: "not run" };
  if (waiting === undefined) attempts.push(attempt);
  return attempt;
}

async function runAttempt(
  store: ResultStore,
  results: Results,
  step: Step,
  options: ReleaseOptions,
): Promise<void> {
  const { root, print, signal } = options;
  const attempt = enqueue(results, step);
  const number = attemptsAt(step.name, [results]).length;
  const logFolder = logFolderOf(root, results.commit);
  mkdirSync(logFolder, { recursive: true });
  const logPath = join(logFolder, `${step.name.toLowerCase().replaceAll(/\W+/g, "-")}.${number}.log`);
  attempt.verdict = "interrupted";
  attempt.startedAt = new Date().toISOString();
  store.write(results);
  const record = (text: string): void => {
    appendFileSync(logPath, text);
    print(text);
  };
  record(`\n=== ${step.name}\n`);
  const env = { ...process.env, METASTORE_SEED: results.seed };
  const { counts, output, seconds } = await runStep(step, record, { env, signal });
  if (signal.aborted) return;
  assertUnchanged(root, results.commit);
  attempt.verdict = verdictOf(counts);
  attempt.counts = counts;
  attempt.seconds = seconds;
  attempt.skipReasons = skipReasons(output);
  attempt.quotes = output.split("\n").filter((line) => step.quoted?.test(line));
  store.write(results);
}

/** Returns whether the commit is verified, which takes an acceptable result for every step of the plan. */
export async function verifyRelease(options: ReleaseOptions): Promise<boolean> {
  const { root, only, print, signal } = options;
  const commit = git(root, "rev-parse", "HEAD");
  assertUnchanged(root, commit);
  const store = new ResultStore(join(root, REPORTS, "release"));
  const results = openResults(store, commit, options);
  const history = store.historyOf(results);
  const steps = options.stepsOf(results.seed);
  const chosen = steps.filter(({ name }) => only?.test(name) ?? !isDone(attemptsAt(name, history).at(-1)));
  if (only !== undefined && chosen.length === 0)
    throw new ReleaseError(
      `--only ${only.source} matches none of the steps:\n${steps.map(({ name }) => name).join("\n")}`,
    );

  print(`Running ${chosen.length} of ${steps.length} steps at commit ${commit} with seed ${results.seed}.\n`);
  // A resumed run must not fall back to the earlier result of a step that --only has chosen.
  if (only !== undefined) for (const step of chosen) enqueue(results, step);
  if (chosen.length > 0) results.tools = [...new Set([...results.tools, ...options.prepare()])];
  store.write(results);
  for (const step of chosen) if (!signal.aborted) await runAttempt(store, results, step, options);

  const outcomes = outcomesOf(steps, history);
  const changes = git(
    root,
    "log",
    "--reverse",
    "--abbrev=12",
    "--format=%h %s",
    `${history[0]!.commit}..${commit}`,
  );
  writeFileSync(
    join(root, REPORTS, "release.md"),
    reportOf(outcomes, history, changes.split("\n").filter(Boolean)),
  );
  const isVerified = outcomes.every(({ isAcceptable }) => isAcceptable);
  const lines = [
    "\n=== Summary",
    ...outcomes
      .filter(({ verdict }) => verdict !== "not run")
      .map((each) => `${describeOutcome(each)}: ${each.step.name}`),
    `\nThe report is ${REPORTS}/release.md, and the logs are in ${logFolderOf(root, commit)}.`,
    tallyOf(outcomes),
    isVerified
      ? "The commit is verified."
      : "The commit is not verified. To continue, run npm test -- release.",
  ];
  print(`${lines.join("\n")}\n`);
  return isVerified;
}
