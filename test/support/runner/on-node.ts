/**
 * Runs a command with the latest release of another major version of Node first on the PATH. The executable is
 * installed from npm into a temporary folder. Linux only.
 *
 * Usage: test/support/runner/on-node.ts MAJOR PROGRAM [ARGUMENT...]
 */
import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";

const [major, program, ...args] = process.argv.slice(2);
if (program === undefined) throw new Error("expected a major version of Node and a command");
if (process.platform !== "linux") throw new Error(`install Node ${major} yourself; this script needs Linux`);

const folder = mkdtempSync(join(tmpdir(), "metastore-node-"));
process.once("exit", () => rmSync(folder, { recursive: true, force: true }));
const name = `node-linux-${process.arch}`;
execFileSync("npm", ["install", "--ignore-scripts", "--prefix", folder, `${name}@${major}`], {
  stdio: "inherit",
});

const env = {
  ...process.env,
  PATH: [join(folder, "node_modules", name, "bin"), process.env["PATH"]].join(delimiter),
};
const version = execFileSync("node", ["--version"], { env, encoding: "utf8" }).trim();
if (!version.startsWith(`v${major}.`)) throw new Error(`expected Node ${major}, but the PATH has ${version}`);
console.log(`Running with Node ${version}`);
const { status, error } = spawnSync(program, args, { env, stdio: "inherit" });
if (error !== undefined) throw error;
process.exitCode = status ?? 1;
