import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { shardOf } from "../../e2e/disk/case.ts";
import { repositoryRoot } from "../../support/harness/index.ts";

/** Runs a suite's program. `preload` is JavaScript that runs before it. */
function runSuite(commandLine: string, preload = "") {
  const imports = ["--import", `data:text/javascript,${encodeURIComponent(preload)}`];
  const options = { cwd: repositoryRoot, encoding: "utf8" } as const;
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [...imports, ...commandLine.split(" ")],
    options,
  );
  return { status, output: stdout + stderr, lastLine: stdout.trimEnd().split("\n").at(-1) };
}

/** Returns JavaScript that replaces a function of one of Node's modules. The replacement can call `original`. */
const replacing = (module: string, name: string, replacement: string): string => `
  import target from "node:${module}";
  import { syncBuiltinESMExports } from "node:module";
  const original = target.${name};
  target.${name} = ${replacement};
  syncBuiltinESMExports();`;

describe("The programs of the suites", function () {
  this.timeout(180_000);
  const simulator = "test/simulation/run.ts --time 100ms --members 1 --faults restart";

  it("simulate every seed if there are more jobs than seeds", () => {
    const { status, output, lastLine } = runSuite(`${simulator} --seeds 2 --jobs 3`);
    assert.deepEqual([status, lastLine], [0, "2 passed, 0 failed, 0 skipped"], output);
    assert.match(output, / on 2 processes$/m);
  });

  it("count a seed as failed if its worker exits without a result", () => {
    const exitEarly = '(_, args, options) => original("--eval", ["0"], options)';
    const { status, output, lastLine } = runSuite(
      `${simulator} --seeds 2 --jobs 2`,
      replacing("child_process", "fork", exitEarly),
    );
    assert.deepEqual([status, lastLine], [1, "0 passed, 2 failed, 0 skipped"], output);
  });

  it("fail if the options select no test", () => {
    const { status, output, lastLine } = runSuite("test/e2e/crash/request-sizes.ts --storage none");
    assert.deepEqual([status, lastLine], [1, "0 passed, 1 failed, 0 skipped"], output);
  });

  it("skip the attacks with a reason if a cgroup cannot be created", () => {
    const denyCgroups = `(path, ...rest) => {
      if (String(path).startsWith("/sys/")) throw new Error("EACCES");
      return original(path, ...rest);
    }`;
    const { status, output, lastLine } = runSuite(
      "test/e2e/attack/run.ts --only none",
      replacing("fs", "mkdirSync", denyCgroups),
    );
    assert.deepEqual([status, lastLine], [0, "0 passed, 0 failed, 1 skipped"], output);
    assert.match(output, /^skipped: attack: cannot enforce a memory limit/m);
  });

  it("spread the disk cases over all shards, regardless of the titles that a recording gives them", () => {
    const shardsWith = (title: string): number[] =>
      Array.from({ length: 40 }, (_, i) =>
        shardOf("power", { title, stableName: `#${i}`, run: async () => "" }, 4),
      );
    assert.deepEqual(shardsWith("after a write"), shardsWith("after a sync"));
    assert.deepEqual(new Set(shardsWith("")), new Set([1, 2, 3, 4]));
  });
});
