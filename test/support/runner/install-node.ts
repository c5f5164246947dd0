/** Installs another version of Node from npm, for the gate and for the nightly runs on the other supported versions. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";

/** Returns the version of the `node` on the PATH, such as "v26.1.0". */
export const nodeVersion = (): string => execFileSync("node", ["--version"], { encoding: "utf8" }).trim();

/**
 * Makes `node` on the PATH of this process a release of the given major version. Unless it already is one, the latest release is
 * installed into a temporary folder, which is removed when this process exits. That needs Linux.
 */
export function switchToNode(major: number): void {
  const isCurrent = (): boolean => nodeVersion().startsWith(`v${major}.`);
  if (isCurrent()) return;
  if (process.platform !== "linux")
    throw new Error(`cannot install Node ${major} on this system; install it yourself`);
  const folder = mkdtempSync(join(tmpdir(), "metastore-node-"));
  process.once("exit", () => rmSync(folder, { recursive: true, force: true }));
  const name = `node-linux-${process.arch}`;
  execFileSync("npm", ["install", "--silent", "--ignore-scripts", "--prefix", folder, `${name}@${major}`]);
  process.env["PATH"] = [join(folder, "node_modules", name, "bin"), process.env["PATH"]].join(delimiter);
  if (!isCurrent()) throw new Error(`expected Node ${major}, but the PATH has ${nodeVersion()}`);
}
