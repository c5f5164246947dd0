/** Deliberate bugs that validate undo's suites. `--injected-bugs` builds a copy of the project with each, in which the suite must fail. */

import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { applyMutant, type Mutant } from "../../simulation/faults/mutants.ts";
import { copySources } from "../../support/harness/build.ts";
import { Program } from "../../support/harness/program.ts";
import { repositoryRoot } from "../../support/harness/programs.ts";
import { printSummary } from "../../support/harness/summary.ts";

/** Leaves out the client library, which takes most of the time of a build, and which the suites import from the source. */
const BUILD_PROGRAM = `
  import { hashSources, writeBuildStamp } from "./scripts/build-stamp.cjs";
  import { buildProgram } from "./scripts/program.js";
  await buildProgram(process.cwd());
  writeBuildStamp(".", hashSources("."), new Date());`;

const MOCHA = "node_modules/mocha/bin/mocha.js";

type Suite = "undo-model" | "undo-intent";

interface Detection {
  /** A pattern for the file of a unit test that runs in place of the suite, for a rule that the suite cannot reach. */
  readonly unitTest?: string;
  readonly options: readonly string[];
  /** The output of the check that must fail. A run that fails for another reason has not detected the bug. */
  readonly failure: RegExp;
}

export const undoBugs: readonly (Mutant & Partial<Record<Suite, Detection>>)[] = [
  {
    rule: "a later edit is not overwritten",
    file: "src/undo/decide.ts",
    from: "if (overwrites) {",
    to: "if (true) {",
    "undo-model": { options: ["--seed=2", "--rounds=1"], failure: /protected\/later is reported as/ },
    "undo-intent": {
      options: ["--seed=1", "--storage=memory", "--stories=edits around a job"],
      failure: /another change is discarded without --overwrite/,
    },
  },
  {
    rule: "an edit between two chosen changes is kept",
    file: "src/undo/key-rules/key-past.ts",
    from: "return overwrites ? this.first : this.#resumed;",
    to: "return this.first;",
    "undo-model": { options: ["--seed=2", "--rounds=1"], failure: /protected\/between is reported as/ },
    "undo-intent": {
      options: ["--seed=1", "--storage=memory", "--stories=edits around a job"],
      failure: /another change is discarded without --overwrite/,
    },
  },
  {
    rule: "a held lock is not deleted",
    file: "src/undo/key-rules/planner.ts",
    from: "if (wanted === undefined) return false;",
    to: "if (wanted === undefined) return true;",
    "undo-model": { options: ["--seed=2", "--rounds=1"], failure: /protected\/held is reported as/ },
  },
  {
    rule: "a later change that has been undone is no conflict",
    file: "src/undo/key-rules/key-past.ts",
    from: "if (index >= 0) return this.#others[index - 1]?.effect ?? noEffect;",
    to: "",
    "undo-intent": {
      options: ["--seed=1", "--storage=memory", "--stories=recreated key"],
      failure: /undoing both does not restore the initial state/,
    },
  },
  {
    rule: "an entry does not include its author's heartbeat",
    file: "src/undo/change-sets/entry.ts",
    from: "if (matches(0)) return { query, includes: isMember };",
    to: "if (matches(0)) return { query, includes: () => true };",
    "undo-intent": {
      options: ["--seed=1", "--storage=memory", "--stories=program with a heartbeat"],
      failure: /BREACH.*No more than was chosen/,
    },
  },
  {
    rule: "a merge keeps a field that another author has added",
    file: "src/undo/key-rules/merge-fields.ts",
    from: "for (const field of inMergedOrder(objects)) {",
    to: "for (const field of inMergedOrder(objects).filter(({ name }) => ours.fields.has(name))) {",
    "undo-intent": {
      options: ["--seed=1", "--storage=memory", "--stories=shared document"],
      failure: /BREACH.*the other work stays.*the document should be/,
    },
  },
  {
    rule: "a plan names a key that the author has released during the chosen set",
    file: "src/undo/change-sets/left-in-span.ts",
    from: "else if (!this.releasedKeys.has(key)) this.releasedKeys.set(key, revision);",
    to: "",
    "undo-intent": {
      options: ["--seed=1", "--storage=memory", "--stories=cleanup with leases"],
      failure: /BREACH.*the plan does not say that an unlisted change stays/,
    },
  },
  {
    rule: "a StatefulSet is not restored without its claims",
    file: "src/undo/kube-policy/relations.ts",
    from: "this.#missingReplicaClaim(decision) ??",
    to: "",
    "undo-model": {
      unitTest: "test/unit/undo/**/policy.test.ts",
      options: ["--fgrep=only together with the claims"],
      failure: /^\s*1\) scales a StatefulSet up again only together with the claims/,
    },
  },
];

/** Returns the exit code of the run. */
export async function runInjectedBugs(suite: Suite): Promise<number> {
  const results = { passed: 0, failed: 0 };
  for (const bug of undoBugs) {
    const detection = bug[suite];
    if (detection === undefined) continue;
    const output = await runWith(bug, suite, detection);
    const evidence = output.split("\n").find((line) => detection.failure.test(line));
    console.log(`${evidence ? "detected" : "MISSED"}: ${bug.rule} (${detection.options.join(" ")})`);
    console.log(`    ${(evidence ?? output).trim().replaceAll("\n", "\n    ")}`);
    results[evidence ? "passed" : "failed"]++;
  }
  return printSummary(results);
}

/** Returns the suite's output. The tests run in the copy, so that their client has the bug too. */
async function runWith(bug: Mutant, suite: Suite, { unitTest, options }: Detection): Promise<string> {
  const root = mkdtempSync(join(tmpdir(), "metastore-bug-"));
  try {
    copySources(root);
    for (const name of ["test", "docs", ".mocharc.json"])
      cpSync(join(repositoryRoot, name), join(root, name), { recursive: true });
    writeFileSync(join(root, bug.file), applyMutant(bug, readFileSync(join(root, bug.file), "utf8")));
    if (unitTest === undefined)
      execFileSync(process.execPath, ["--input-type=module", "--eval", BUILD_PROGRAM], { cwd: root });
    // A failed seed keeps its files in the temporary directory.
    const env = { ...process.env, TMPDIR: root };
    const entry =
      unitTest === undefined ? [`test/e2e/${suite}/run.ts`] : [MOCHA, "--reporter=spec", unitTest];
    const program = new Program([process.execPath, ...entry, ...options], { cwd: root, env });
    await program.exited;
    return program.output;
  } finally {
    rmSync(root, { recursive: true, force: true });
  }
}
