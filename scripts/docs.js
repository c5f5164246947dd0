// `npm run docs [-- NAME...]` regenerates the named references in docs/reference/, or all of them.
import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";

const typedoc = "node_modules/typedoc/bin/typedoc";

/** The arguments of the Node processes that generate each reference. */
const references = {
  api: [
    [typedoc, "--options", "scripts/typedoc/client.json"],
    [typedoc, "--options", "scripts/typedoc/testing.json"],
    ["scripts/api-report.js"],
  ],
  cli: [["scripts/prepare.js"], ["scripts/cli-reference.js"]],
  flags: [["scripts/flags-reference.ts"]],
  metrics: [["scripts/metrics-reference.ts"]],
  rest: [["scripts/rest-reference.ts"]],
};

const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(references);
const unknown = names.find((name) => !Object.hasOwn(references, name));
if (unknown !== undefined) {
  console.error(`unknown reference "${unknown}"\nChoose from ${Object.keys(references).join(", ")}.`);
  process.exit(2);
}

const root = fileURLToPath(new URL("..", import.meta.url));
for (const args of names.flatMap((name) => references[name])) {
  const { status } = spawnSync(process.execPath, args, { cwd: root, stdio: "inherit" });
  if (status !== 0) process.exit(status ?? 1);
}
