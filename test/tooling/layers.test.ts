/** Runs the table of layers on a small project, in which each import is either allowed or forbidden. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, posix } from "node:path";
import { repositoryRoot } from "../support/harness/programs.ts";

const imports: [from: string, to: string, isAllowed: boolean][] = [
  ["undo", "plan/index.ts", true],
  ["plan", "undo/index.ts", false],
  ["kubernetes", "history/index.ts", false],
  ["undo/change-sets/cascades", "undo/kube-policy/policy.ts", false],
  ["undo", "plan/writer.ts", false],
  ["server/api/http/rest/changes", "undo/index.ts", true],
  ["server/api", "undo/index.ts", false],
  ["server/state", "plan/index.ts", false],
  ["server/raft", "server/node/index.ts", false],
  ["client/history-api", "undo/index.ts", false],
  ["monitor", "cli/framework/index.ts", false],
  ["web-console", "monitor/model/index.ts", true],
  ["web-console", "monitor/index.ts", false],
  ["web-console", "history/change-files/index.ts", false],
  ["testing", "client/index.ts", false],
  ["cli/framework", "cli/cluster/index.ts", false],
  ["cli/plans", "cli/past/index.ts", false],
  ["cli/past", "server/index.ts", false],
  ["cli/transfer", "server/index.ts", true],
  ["cli/tui", "cli/browse/index.ts", true],
  ["cli/doctor", "cli/certs/index.ts", false],
  ["commands", "web-console/api.ts", false],
  ["cli/unlisted", "lib/bytes.ts", false],
];

describe("The table of layers", () => {
  const probeOf = (folder: string, index: number) => `src/${folder}/probe-${index}.ts`;
  let project: string;
  let rejected: Set<string>;

  before(() => {
    project = mkdtempSync(join(tmpdir(), "metastore-layers-"));
    const write = (path: string, text: string) => {
      mkdirSync(join(project, posix.dirname(path)), { recursive: true });
      writeFileSync(join(project, path), text);
    };
    write("tsconfig.json", "{}");
    for (const [index, [from, to]] of imports.entries()) {
      write(`src/${to}`, "export const value = 1;\n");
      write(probeOf(from, index), `export { value } from "./${posix.relative(from, to)}";\n`);
    }
    const program = join(repositoryRoot, "node_modules/dependency-cruiser/bin/dependency-cruiser.mjs");
    const config = join(repositoryRoot, ".dependency-cruiser.cjs");
    const { stdout } = spawnSync(
      process.execPath,
      [program, "src", "--config", config, "--output-type", "json"],
      {
        cwd: project,
        encoding: "utf8",
      },
    );
    const violations: { from: string }[] = JSON.parse(stdout).summary.violations;
    rejected = new Set(violations.map(({ from }) => from));
  });

  after(() => rmSync(project, { recursive: true, force: true }));

  for (const [index, [from, to, isAllowed]] of imports.entries())
    it(`${isAllowed ? "allows" : "rejects"} an import of ${to} by ${from}/`, () => {
      assert.equal(rejected.has(probeOf(from, index)), !isAllowed);
    });
});
