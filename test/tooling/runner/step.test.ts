import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { hasFailed, type RunOptions, runStages } from "../../support/runner/step.ts";
import type { Step } from "../../support/runner/tiers.ts";

const printing = (name: string, output: string, rest: Partial<Step> = {}): Step => ({
  name,
  line: name,
  summary: "",
  minutes: 0,
  isBackground: false,
  command: ["node", "-e", `console.log(${JSON.stringify(output)})`],
  ...rest,
});
const passing = printing("passing", "details\n2 passed, 0 failed");
const failing = printing("failing", "1 passed, 1 failed");
const skipping = printing("skipping", "skipped: go is missing\n1 passed, 0 failed, 1 skipped");

describe("The steps of a tier", () => {
  let logFolder: string;
  beforeEach(() => {
    logFolder = mkdtempSync(join(tmpdir(), "metastore-steps-"));
  });
  afterEach(() => rmSync(logFolder, { recursive: true }));

  function run(steps: Step[], options: Partial<RunOptions> = {}) {
    const { signal } = new AbortController();
    return runStages([steps], {
      logFolder,
      isStrict: false,
      isBailing: false,
      signal,
      print() {},
      ...options,
    });
  }

  it("print one line each, and keep their output in a log", async () => {
    const lines: string[] = [];
    await run([failing, passing], { print: (line) => lines.push(line) });
    assert.match(lines.join("\n"), /^FAILED +1 of 2 +\d+ s {2}failing\npassed +2 of 2 +\d+ s {2}passing$/);
    assert.match(readFileSync(join(logFolder, "passing.log"), "utf8"), /^details$/m);
  });

  it("end at the first failure in the gate", async () => {
    assert.equal((await run([failing, passing], { isBailing: true })).length, 1);
  });

  it("fail if their program cannot be started", async () => {
    const [result] = await run([{ ...passing, command: ["no-such-program"] }]);
    assert.match(result!.failure!, /ENOENT/);
  });

  it("may skip tests in a tier that is not strict", async () => {
    assert.deepEqual((await run([skipping])).map(hasFailed), [false]);
  });

  it("fail in a strict tier if they skip a test without a reason that the suite expects", async () => {
    const steps = [
      skipping,
      printing("silent", "1 passed, 0 failed, 1 skipped"),
      { ...skipping, expectedSkips: /another reason/ },
      { ...skipping, expectedSkips: /go is missing/ },
    ];
    assert.deepEqual((await run(steps, { isStrict: true })).map(hasFailed), [true, true, true, false]);
  });
});
