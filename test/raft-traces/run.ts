// Runs data-driven traces against the Raft core (see README.md in this folder).
//
// Usage: npm test -- raft-traces [--update] DIR...
//
// Exits with 1 if a trace fails, and with 64 on a usage error.
import { runTraces } from "./run-traces.ts";

const args = process.argv.slice(2);
const places = args.filter((argument) => !argument.startsWith("--"));
const isUpdate = args.includes("--update");
if (places.length === 0 || args.some((argument) => argument.startsWith("--") && argument !== "--update")) {
  process.stderr.write("usage: npm test -- raft-traces [--update] DIR...\n");
  process.exitCode = 64;
} else {
  process.exitCode = runTraces(places, { isUpdate, print: (line) => process.stdout.write(`${line}\n`) });
}
