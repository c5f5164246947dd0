// Measures the branch coverage of mvcc, storage, lease and raft (`npm test -- coverage`). Exits with 1 unless
// each folder is above 95 %, and raft above 97 %.
import { execFileSync } from "node:child_process";
import { readFileSync, rmSync } from "node:fs";
import { join, relative } from "node:path";
import { fileURLToPath } from "node:url";

const branchesMin = { mvcc: 0.95, storage: 0.95, lease: 0.95, raft: 0.97 };
const folders = Object.keys(branchesMin);

const root = fileURLToPath(new URL("..", import.meta.url));
const report = join(root, "coverage", "report");

function run(program, args) {
  execFileSync(process.execPath, [join(root, "node_modules", program), ...args], {
    cwd: root,
    stdio: "inherit",
  });
}

rmSync(join(root, "coverage"), { recursive: true, force: true });

run("c8/bin/c8.js", [
  "--reports-dir",
  report,
  "--temp-directory",
  join(root, "coverage", "raw"),
  "--reporter",
  "text",
  "--reporter",
  "json",
  ...folders.flatMap((folder) => ["--include", `src/server/${folder}/**`]),
  process.execPath,
  join(root, "node_modules/mocha/bin/mocha.js"),
  "--no-config",
  "--timeout",
  "20000",
  "--reporter",
  "dot",
  ...folders.map((folder) => `test/unit/server/${folder}/**/*.test.ts`),
  "test/contract/*.test.ts",
  // It starts the bundled executable, whose coverage is not measured.
  "--ignore",
  "test/contract/heap-limit.test.ts",
]);

const measured = Object.entries(JSON.parse(readFileSync(join(report, "coverage-final.json"), "utf8")));
let failed = 0;
for (const folder of folders) {
  const inside = measured.filter(([path]) => relative(root, path).startsWith(join("src", "server", folder)));
  const branches = inside.flatMap(([, file]) => Object.values(file.b).flat());
  const taken = branches.filter((count) => count > 0).length;
  const isEnough = branches.length > 0 && taken / branches.length > branchesMin[folder];
  console.log(
    `${folder}: ${taken} of ${branches.length} branches covered${isEnough ? "" : " (below the minimum)"}`,
  );
  if (!isEnough) failed++;
}
console.log(`${folders.length - failed} passed, ${failed} failed, 0 skipped`);
process.exitCode = failed === 0 ? 0 : 1;
