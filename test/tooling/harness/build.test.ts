/** Checks that a clone never runs a stale build, and that its builds do not overlap. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buildInputs, hashSources, writeBuildStamp } from "../../../scripts/build-stamp.cjs";
import { joinChunks } from "../../../scripts/join-chunks.js";
import { until } from "../../support/harness/polling.ts";
import { Program } from "../../support/harness/program.ts";
import { repositoryRoot } from "../../support/harness/programs.ts";

describe("A clone", function () {
  this.timeout(60_000);
  let root: string;
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), "metastore-clone-"));
  });
  afterEach(() => rmSync(root, { recursive: true }));

  /** Creates a clone with a current build. Its program and its prepare.js only print their names. */
  function createBuiltClone(): void {
    for (const folder of ["src", "dist"]) mkdirSync(join(root, folder));
    for (const path of ["bin", "package.json", "scripts/build-stamp.cjs"])
      cpSync(join(repositoryRoot, path), join(root, path), { recursive: true });
    for (const path of [...buildInputs, "oclif.manifest.json"])
      if (!existsSync(join(root, path))) writeFileSync(join(root, path), "{}");
    writeFileSync(join(root, "src/a.ts"), "old");
    writeFileSync(join(root, "scripts/prepare.js"), 'console.error("prepare");');
    const code = 'exports.runProgram = async () => console.error("program");';
    joinChunks([{ fileName: "chunk-program", code }], join(root, "dist/program.cjs"));
    writeBuildStamp(root, hashSources(root), new Date());
  }

  for (const [what, change, expected] of [
    ["nothing has changed", () => undefined, "program"],
    [
      "a file was written with the same content",
      () => writeFileSync(join(root, "src/a.ts"), "old"),
      "program",
    ],
    ["a file has changed", () => writeFileSync(join(root, "src/a.ts"), "new"), "prepare program"],
    ["a file was removed", () => rmSync(join(root, "src/a.ts")), "prepare program"],
    ["a build is in progress", () => rmSync(join(root, "dist/sources.sha256")), "prepare program"],
  ] as const) {
    it(`runs ${expected.replace(" ", " before the ")} if ${what}`, () => {
      createBuiltClone();
      change();
      const { stderr } = spawnSync(process.execPath, [join(root, "bin/run.js")], { encoding: "utf8" });
      assert.equal(stderr.trim().replace("\n", " "), expected);
    });
  }

  it("starts a second build only when the first has ended, even if that was killed", async () => {
    const script = `
      const { withBuildLock } = await import(${JSON.stringify(join(repositoryRoot, "scripts/build-lock.js"))});
      await withBuildLock(${JSON.stringify(root)}, () => {
        console.error("building");
        return new Promise((resolve) => process.stdin.on("end", resolve).resume());
      });`;
    const start = () => new Program([process.execPath, "--input-type=module", "--eval", script]);
    const first = start();
    await first.prints("building");
    const second = start();
    await second.prints("Waiting for another build");
    assert.doesNotMatch(second.output, /building/);
    await first.kill("SIGKILL");
    await second.prints("building");
    second.process.stdin.end();
    await until(() => !existsSync(join(root, ".build-lock")));
  });
});
