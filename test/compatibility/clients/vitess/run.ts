/**
 * Runs the unmodified tests of Vitess's topology server for etcd, `etcd2topo`, once for each storage engine. The
 * tests start the `etcd` on the PATH, so that name is linked to MetaStore.
 *
 * Usage: `npm run test:vitess [-- --server PATH]`. The option tests another server, such as an etcd.
 */
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { findProgram, repositoryRoot } from "../../../support/harness/index.ts";
import { buildFolder, goIn } from "../../etcd-suites/programs.ts";

const { server } = parseArgs({ options: { server: { type: "string" } } }).values;
const goModule = join(repositoryRoot, "test/compatibility/clients/vitess");
const totals = { PASS: 0, FAIL: 0, SKIP: 0 };

function buildTests(): string {
  const binary = join(buildFolder(goModule), "etcd2topo.test");
  if (!existsSync(binary))
    goIn(goModule, "test", "-c", "-vet=off", "-o", binary, "vitess.io/vitess/go/vt/topo/etcd2topo");
  return binary;
}

function runTests(binary: string, title: string, environment: Record<string, string>): void {
  const folder = mkdtempSync(join(tmpdir(), "metastore-vitess-"));
  try {
    symlinkSync(resolve(server ?? join(repositoryRoot, "bin", "run.js")), join(folder, "etcd"));
    const { status, stdout, stderr } = spawnSync(binary, ["-test.v", "-test.timeout=10m"], {
      cwd: folder,
      env: { ...process.env, ...environment, PATH: folder + delimiter + process.env["PATH"] },
      encoding: "utf8",
      maxBuffer: 2 ** 28,
    });
    const results = [...stdout.matchAll(/^--- (PASS|FAIL|SKIP): .*/gm)];
    if (status !== 0) console.log(stdout, stderr);
    for (const [line, outcome] of results) {
      console.log(`${title} ${line}`);
      totals[outcome as keyof typeof totals]++;
    }
    // A panic or timeout stops the binary without a result line for the test that was running.
    if (status !== 0 && !results.some(([, outcome]) => outcome === "FAIL")) totals.FAIL++;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

if (findProgram("go") === undefined) {
  console.log("skipped: go is not on the PATH");
  totals.SKIP++;
} else if (server !== undefined) runTests(buildTests(), server, {});
else
  for (const engine of ["memory", "rocksdb"]) runTests(buildTests(), engine, { METASTORE_STORAGE: engine });
console.log(`${totals.PASS} passed, ${totals.FAIL} failed, ${totals.SKIP} skipped`);
process.exitCode = totals.FAIL === 0 ? 0 : 1;
