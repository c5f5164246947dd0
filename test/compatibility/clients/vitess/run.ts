/**
 * Runs the unmodified tests of Vitess's topology server for etcd, `etcd2topo`, once for each storage engine. The
 * tests start the `etcd` on the PATH, so that name is linked to MetaStore.
 *
 * Usage: `npm test -- vitess [--server PATH] [--verbose]`. The first build takes about ten minutes. The tests use fixed ports
 * from 6700 up, and allow a member ten seconds to start. Do not run `go mod tidy` here, because it drops the tests' dependencies.
 */
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { findProgram, repositoryRoot } from "../../../support/harness/index.ts";
import { printSummary } from "../../../support/harness/summary.ts";
import { buildFolder, goIn } from "../../etcd-suites/programs.ts";

const { values: flags } = parseArgs({
  options: { server: { type: "string" }, verbose: { type: "boolean" } },
});
const { server } = flags;
const goModule = join(repositoryRoot, "test/compatibility/clients/vitess");
const totals = { PASS: 0, FAIL: 0, SKIP: 0 };

/** Builds the tests, and the program `vtctldclient` that one of them runs. Returns their folder. */
function buildPrograms(): string {
  const folder = buildFolder(goModule);
  const [tests, client] = [join(folder, "etcd2topo.test"), join(folder, "vtctldclient")];
  if (!existsSync(tests))
    goIn(goModule, "test", "-c", "-vet=off", "-o", tests, "vitess.io/vitess/go/vt/topo/etcd2topo");
  if (!existsSync(client)) goIn(goModule, "build", "-o", client, "vitess.io/vitess/go/cmd/vtctldclient");
  return folder;
}

function runTests(programs: string, title: string, environment: Record<string, string>): void {
  const folder = mkdtempSync(join(tmpdir(), "metastore-vitess-"));
  try {
    symlinkSync(resolve(server ?? join(repositoryRoot, "bin", "run.js")), join(folder, "etcd"));
    const { status, stdout } = spawnSync(join(programs, "etcd2topo.test"), ["-test.v", "-test.timeout=10m"], {
      cwd: folder,
      env: { ...process.env, ...environment, PATH: [folder, programs, process.env["PATH"]].join(delimiter) },
      encoding: "utf8",
      stdio: ["ignore", "pipe", flags.verbose ? "inherit" : "ignore"],
      maxBuffer: 2 ** 28,
    });
    const results = [...stdout.matchAll(/^--- (PASS|FAIL|SKIP): (\S+).*/gm)];
    if (status !== 0) console.log(stdout);
    for (const [line, outcome, name] of results) {
      console.log(
        outcome === "SKIP" ? `skipped: vitess ${title} ${name}: the test skipped itself` : `${title} ${line}`,
      );
      totals[outcome as keyof typeof totals]++;
    }
    // A panic or timeout stops the binary without a result line for the test that was running.
    if (status !== 0 && !results.some(([, outcome]) => outcome === "FAIL")) totals.FAIL++;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

if (findProgram("go") === undefined) {
  console.log("skipped: vitess: go is not on the PATH");
  totals.SKIP++;
} else if (server !== undefined) runTests(buildPrograms(), server, {});
else
  for (const engine of ["memory", "rocksdb"])
    runTests(buildPrograms(), engine, { METASTORE_STORAGE: engine });
process.exitCode = printSummary({ passed: totals.PASS, failed: totals.FAIL, skipped: totals.SKIP });
