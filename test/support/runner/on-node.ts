/**
 * Runs a command with another major version of Node first on the PATH.
 *
 * Usage: `npm test -- on-node MAJOR PROGRAM [ARGUMENT...]`
 */
import { spawnSync } from "node:child_process";
import { nodeVersion, switchToNode } from "./install-node.ts";

const [major, program, ...args] = process.argv.slice(2);
if (program === undefined) throw new Error("expected a major version of Node and a command");
switchToNode(Number(major));
console.log(`Running with Node ${nodeVersion()}`);
const { status, error } = spawnSync(program, args, { stdio: "inherit" });
if (error !== undefined) throw error;
process.exitCode = status ?? 1;
