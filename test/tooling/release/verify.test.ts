import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Step } from "../../support/runner/plans.ts";
import { type ReleaseOptions, verifyRelease } from "../../support/runner/release/verify.ts";

const PASS = 'echo "2 passed, 0 failed"';
const SKIP = 'echo "skipped: no tool"; echo "0 passed, 0 failed, 1 skipped"';
/** Makes the fixture abort the run, and waits for the signal. */
const INTERRUPT = 'echo "interrupt now"; exec sleep 600';

describe("The verification of a release", () => {
  let root: string;
  const git = (...args: string[]): string =>
    execFileSync("git", ["-c", "user.name=t", "-c", "user.email=t@example.com", ...args], {
      cwd: root,
      encoding: "utf8",
    }).trim();

  function commit(subject: string): string {
    git("commit", "--allow-empty", "--no-gpg-sign", "-qm", subject);
    return git("rev-parse", "HEAD");
  }

  /** Runs a plan whose steps are shell scripts. `ran` lists the steps that were started. */
  async function verify(
    scripts: Record<string, string>,
    options: Partial<ReleaseOptions> = {},
    settings: Partial<Step> = {},
  ) {
    const steps = Object.entries(scripts).map(
      ([name, script]): Step => ({ name, command: ["sh", "-c", script], ...settings }),
    );
    const interruption = new AbortController();
    let output = "";
    const isVerified = await verifyRelease({
      root,
      stepsOf: () => steps,
      seed: "7",
      prepare: () => ["tool: 1.0"],
      print: (text) => {
        output += text;
        if (text.includes("interrupt now")) interruption.abort();
      },
      signal: interruption.signal,
      ...options,
    });
    const report = readFileSync(join(root, "docs/reports/release.md"), "utf8");
    assert.match(report, isVerified ? / is verified\./ : / is not verified\./);
    const rows = report
      .split("\n")
      .map((line) => line.split("|").map((cell) => cell.replaceAll("**", "").trim()));
    const column = (at: number) => steps.map(({ name }) => rows.find((cells) => cells[1] === name)?.[at]);
    const ran = [...output.matchAll(/^=== (?!Summary)(.+)$/gm)].map(([, name]) => name);
    return { isVerified, report, ran, results: column(2), commits: column(7) };
  }

  let first: string;
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), "metastore-release-"));
    git("init", "-q");
    first = commit("Start");
  });
  afterEach(() => rmSync(root, { recursive: true, force: true }));

  it("reports the commit, the versions, the counts and the quoted lines, and keeps each log", async () => {
    const { isVerified, report } = await verify(
      { a: PASS, b: `echo score 9; ${PASS}` },
      {},
      { quoted: /^score/ },
    );
    assert.ok(isVerified);
    for (const text of [first, "tool: 1.0", "Tests: 4 passed, 0 failed, 0 skipped", "b\n  score 9\n"])
      assert.ok(report.includes(text), text);
    assert.match(readFileSync(join(root, ".git/release-logs", first, "b.1.log"), "utf8"), /score 9/);
    assert.deepEqual(git("status", "--porcelain", "-uall").split("\n"), [
      "?? docs/reports/release.md",
      `?? docs/reports/release/${first}.json`,
    ]);
  });

  it("continues in another clone after the reports were committed", async () => {
    await verify({ a: PASS, b: PASS }, { only: /a/ });
    git("add", "docs");
    commit("Record the results");
    const original = root;
    root = `${original}-clone`;
    execFileSync("git", ["clone", "-q", original, root]);
    rmSync(original, { recursive: true });
    const { isVerified, ran } = await verify({ a: PASS, b: PASS }, { from: first });
    assert.deepEqual([isVerified, ran], [true, ["b"]]);
  });

  it("rejects a checkout with a change outside the reports", async () => {
    mkdirSync(join(root, "docs"));
    writeFileSync(join(root, "docs/new"), "");
    await assert.rejects(verify({ a: PASS }), /differ from commit .*\n\?\? docs\/new\n/);
  });

  it("does not count a step during which the checkout changed", async () => {
    await assert.rejects(verify({ a: `touch ${root}/new; ${PASS}` }), /differ from commit/);
    rmSync(join(root, "new"));
    assert.deepEqual((await verify({ a: PASS })).ran, ["a"]);
  });

  it("continues after a failure, reruns only that step, and then shows both attempts", async () => {
    const failed = await verify({ a: `${PASS}; exit 1`, b: PASS });
    assert.deepEqual([failed.isVerified, failed.results], [false, ["failed", "passed"]]);
    const { isVerified, ran, results, report } = await verify({ a: PASS, b: PASS });
    assert.deepEqual([isVerified, ran], [true, ["a"]]);
    assert.deepEqual(results, [`passed on a rerun (before: failed at ${first.slice(0, 12)})`, "passed"]);
    assert.match(report, /1 had failed before a rerun/);
  });

  it("resumes at the interrupted step with the same seed", async () => {
    const stopped = await verify({ a: PASS, b: INTERRUPT, c: PASS });
    assert.deepEqual([stopped.isVerified, stopped.results], [false, ["passed", "interrupted", "not run"]]);
    const resumed = await verify(
      { a: PASS, b: `test $METASTORE_SEED = 7 && ${PASS}`, c: PASS },
      { seed: "8" },
    );
    assert.deepEqual([resumed.isVerified, resumed.ran], [true, ["b", "c"]]);
  });

  it("does not verify a commit if a step was skipped, lacks its program, ran no test or was not chosen", async () => {
    const cases: [Record<string, string>, Partial<ReleaseOptions>, Partial<Step>, string[]][] = [
      [{ a: SKIP }, {}, {}, ["skipped"]],
      [{ b: SKIP }, {}, { isOneTest: true }, ["skipped"]],
      [{ c: PASS }, {}, { requires: ["no-such-program"] }, ["skipped"]],
      [{ d: PASS }, {}, { command: ["no-such-program"], isOneTest: true }, ["failed"]],
      [{ e: "true" }, {}, {}, ["failed"]],
      [{ f: PASS, g: PASS }, { only: /f/ }, {}, ["passed", "not run"]],
    ];
    for (const [scripts, options, settings, expected] of cases) {
      const { isVerified, results } = await verify(scripts, options, settings);
      assert.deepEqual([isVerified, results], [false, expected]);
    }
  });

  it("shows a step that skipped some tests as partly skipped, with the reason", async () => {
    const { results, report } = await verify({ a: `${SKIP}; echo "1 passed, 0 failed, 1 skipped"` });
    assert.deepEqual(results, ["partly skipped"]);
    assert.match(report, /\na\n {2}no tool\n/);
  });

  it("accepts the skip of an optional step, unless the step has failed before", async () => {
    const optional = { isOptional: true };
    const { isVerified, results } = await verify({ a: SKIP }, {}, optional);
    assert.deepEqual([isVerified, results], [true, ["skipped"]]);
    assert.ok(!(await verify({ a: "exit 1" }, {}, optional)).isVerified);
    assert.ok(!(await verify({ a: SKIP }, {}, optional)).isVerified);
  });

  it("runs every step again at another commit", async () => {
    await verify({ a: PASS });
    commit("Fix");
    assert.deepEqual((await verify({ a: PASS })).ran, ["a"]);
  });

  it("reruns the chosen steps at a second commit with --from, and records both commits", async () => {
    await verify({ a: PASS, b: "exit 1", c: PASS });
    const second = commit("Fix b");
    const scripts = { a: PASS, b: `test $METASTORE_SEED = 7 && ${PASS}`, c: PASS };
    const { isVerified, ran, commits, results, report } = await verify(scripts, {
      from: "HEAD~",
      only: /b|c/,
      seed: "8",
    });
    assert.deepEqual([isVerified, ran], [true, ["b", "c"]]);
    assert.deepEqual(
      commits,
      [first, second, second].map((each) => each.slice(0, 12)),
    );
    assert.equal(results[1], `passed on a rerun (before: failed at ${first.slice(0, 12)})`);
    for (const text of [first, second, "Fix b"]) assert.ok(report.includes(text), text);
  });

  it("still owes the chosen steps if the run at the second commit is interrupted", async () => {
    await verify({ a: PASS, b: PASS, c: PASS });
    commit("Fix");
    const stopped = await verify({ a: PASS, b: INTERRUPT, c: PASS }, { from: first, only: /b|c/ });
    assert.deepEqual(stopped.results, ["passed", "interrupted", "not run"]);
    assert.deepEqual((await verify({ a: PASS, b: PASS, c: PASS })).ran, ["b", "c"]);
  });

  it("rejects an --only that matches nothing, and a --from that has no results or is not an ancestor", async () => {
    await assert.rejects(verify({ a: PASS }, { only: /x/ }), /matches none of the steps:\na$/);
    const second = commit("Fix");
    await assert.rejects(verify({ a: PASS }, { from: first }), /has no results/);
    await verify({ a: PASS });
    await assert.rejects(verify({ a: PASS }, { from: second }), /not an ancestor/);
    git("checkout", "-q", first);
    await assert.rejects(verify({ a: PASS }, { from: second }), /not an ancestor/);
  });
});
