import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { defaultSteps } from "../support/runner/plans.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));
const run = (program: string, args: string[]) => promisify(execFile)(program, args, { cwd: root });

const rows = readFileSync(`${root}docs/internals/security-tests.md`, "utf8")
  .split("\n")
  .filter((line) => line.startsWith("|"))
  .slice(2)
  .map((line) => line.split("|").map((cell) => cell.trim()))
  .map(([, names = "", , file = ""]) => ({ names: names.split(", "), file: `test/${file.slice(1, -1)}` }));

/** Returns the tests in `files` that are not skipped, as listed by a dry run of Mocha. */
async function testsOf(files: readonly string[]): Promise<{ fullTitle: string; file: string }[]> {
  const folder = mkdtempSync(join(tmpdir(), "metastore-titles-"));
  const output = join(folder, "titles.json");
  try {
    const flags = ["--dry-run", "--exit", "--reporter=json", `--reporter-option=output=${output}`];
    await run(process.execPath, ["node_modules/mocha/bin/mocha.js", ...flags, ...files]);
    return JSON.parse(readFileSync(output, "utf8")).passes;
  } finally {
    rmSync(folder, { recursive: true });
  }
}

describe("The index of security tests", () => {
  it("lists only advisories and topics that appear in the title of a test in the named file", async function () {
    this.timeout(180_000);
    assert.ok(rows.length > 60, `${rows.length} rows`);
    const tests = await testsOf([...new Set(rows.map(({ file }) => file))]);
    const isTested = (name: string, file: string): boolean =>
      tests.some((test) => test.file.endsWith(file) && test.fullTitle.includes(name));
    const missing = rows.flatMap(({ names, file }) => names.filter((name) => !isTested(name, file)));
    assert.deepEqual(missing, []);
  });

  it("lists only test files that npm test runs", () => {
    const files = new Set(defaultSteps.flatMap(({ command }) => command));
    assert.deepEqual(
      rows.filter(({ file }) => !files.has(file)),
      [],
    );
  });

  it("lists every CVE or GHSA id that a test mentions", async () => {
    const { stdout } = await run("git", [
      "grep",
      "-hoE",
      "CVE-[0-9]+-[0-9]+|GHSA(-[a-z0-9]{4})+",
      "--",
      "test",
    ]);
    const known = new Set(rows.flatMap(({ names }) => names));
    assert.deepEqual(
      stdout
        .trim()
        .split("\n")
        .filter((name) => !known.has(name)),
      [],
    );
  });
});
