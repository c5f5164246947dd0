#!/usr/bin/env node
// Runs the program from src/ without a build: `npm run dev` or `node bin/dev.mjs <command>`.
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import "../scripts/load-jsx.js";

const packageJson = fileURLToPath(new URL("../package.json", import.meta.url));
// With src/ as the root, oclif does not find the last build's manifest and reads the commands from the
// source.
const root = fileURLToPath(new URL("../src", import.meta.url));
const source = readFileSync(packageJson, "utf8");
const { runProgram } = await import("../src/program.ts");
process.exit(await runProgram(process.argv.slice(2), { root, pjson: JSON.parse(source) }));
