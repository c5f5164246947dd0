/**
 * Tests MetaStore's gRPC server with clients built on five gRPC libraries, with and without TLS: `npm test -- grpc-clients`. A
 * library whose toolchain is missing is reported as skipped. README.md describes the cases.
 *
 * - `--only NAME,...`: runs only these of `go`, `java`, `js`, `python` and `rust`.
 * - `--verbose`: also prints the cases that pass, and the build output.
 * - `--plain HOST:PORT`, `--tls HOST:PORT`: tests a server that is already running.
 * - `--authority FILE`: the CA certificate that verifies the server of `--tls`.
 */
import { spawn } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { repositoryRoot } from "../../../support/harness/index.ts";
import { caFile, startDualPortServer } from "../dual-port-server.ts";
import { type Stack, stacks } from "./stacks.ts";

const { values: flags } = parseArgs({
  options: {
    only: { type: "string" },
    verbose: { type: "boolean", default: false },
    plain: { type: "string" },
    tls: { type: "string" },
    authority: { type: "string", default: caFile },
  },
});

/** Names of the cases that every client must run on each port. README.md describes them. */
const CASES = [
  "unary",
  "errors",
  "metadata",
  "value-1mib",
  "request-too-large",
  "response-24mib",
  "response-over-client-limit",
  "snapshot",
  "range-stream",
  "watch",
  "watch-100-streams",
  "lease-keep-alive",
  "small-window",
  "slow-watch",
  "cancel-unary",
  "cancel-streams",
  "deadline",
  "calls-1000",
  "same-connection",
];
const COMMAND_TIMEOUT_MS = 15 * 60_000;

interface Counts {
  passed: number;
  failed: number;
  skipped: number;
  note: string;
}

async function runStack(stack: Stack, cache: string): Promise<Counts> {
  const missing = stack.missing();
  if (missing !== undefined) {
    console.log(`skipped: grpc-clients ${stack.name}: ${missing}`);
    return { passed: 0, failed: 0, skipped: 1, note: missing };
  }
  for (const step of stack.build(cache)) {
    const { code, output } = await command(step.program, step.args, step.cwd, step.environment ?? {}, false);
    if (code !== 0) {
      console.log(`${output}\n${step.program} ${step.args.join(" ")}: exit code ${code}`);
      return { passed: 0, failed: 1, skipped: 0, note: "could not be built" };
    }
  }
  const server = await openServer();
  try {
    const client = stack.client(cache);
    const environment = {
      METASTORE_PLAIN: server.plain,
      METASTORE_TLS: server.tls,
      METASTORE_AUTHORITY: flags.authority,
    };
    const { code, output } = await command(client.program, client.args, client.cwd, environment, true);
    return countResults(
      output,
      code,
      [server.plain && "plain", server.tls && "tls"].filter((portName) => portName !== ""),
    );
  } finally {
    await server.close();
  }
}

/** Starts a dedicated server for one client, or returns the addresses given by `--plain` and `--tls`. */
async function openServer(): Promise<{ plain: string; tls: string; close(): Promise<void> }> {
  if (flags.plain !== undefined || flags.tls !== undefined) {
    return { plain: flags.plain ?? "", tls: flags.tls ?? "", close: async () => {} };
  }
  const folder = mkdtempSync(join(tmpdir(), "metastore-stacks-"));
  const { server, plain, tls } = await startDualPortServer(folder);
  const close = async (): Promise<void> => {
    await server.kill();
    rmSync(folder, { recursive: true, force: true });
  };
  return { plain, tls, close };
}

/**
 * Counts the results in a client's output. A case that the client did not report counts as failed, and so
 * does a nonzero exit code.
 */
function countResults(output: string, code: number | null, portNames: readonly string[]): Counts {
  const expected = portNames.flatMap((portName) => CASES.map((name) => `${portName}: ${name}`));
  const lines = output.split("\n");
  const unreported = expected.filter(
    (name) => !lines.some((line) => line === `ok ${name}` || line.startsWith(`not ok ${name}: `)),
  );
  for (const name of unreported) console.log(`  no result reported: ${name}`);
  const passed = expected.filter((name) => lines.includes(`ok ${name}`)).length;
  let failed = lines.filter((line) => line.startsWith("not ok ")).length + unreported.length;
  if (code !== 0 && failed === 0) failed = 1;
  return { passed, failed, skipped: 0, note: lines.find((line) => line.startsWith("grpc-stack: ")) ?? "" };
}

function command(
  program: string,
  args: readonly string[],
  cwd: string,
  environment: Record<string, string>,
  isShown: boolean,
): Promise<{ code: number | null; output: string }> {
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, {
      cwd,
      env: { ...process.env, ...environment },
      stdio: ["ignore", "pipe", "pipe"],
    });
    const timer = setTimeout(() => child.kill("SIGKILL"), COMMAND_TIMEOUT_MS);
    let output = "";
    let rest = "";
    const onData = (chunk: Buffer): void => {
      output += chunk.toString();
      const lines = (rest + chunk.toString()).split("\n");
      rest = lines.pop() ?? "";
      const shouldPrint = (line: string): boolean => flags.verbose || !line.startsWith("ok ");
      if (isShown || flags.verbose) for (const line of lines.filter(shouldPrint)) console.log(`  ${line}`);
    };
    child.stdout.on("data", onData);
    child.stderr.on("data", onData);
    child.once("error", reject);
    child.once("close", (code) => {
      clearTimeout(timer);
      resolve({ code, output });
    });
  });
}

async function main(): Promise<number> {
  const wanted = flags.only?.split(",");
  const names = stacks.map(({ name }) => name);
  const unknown = wanted?.filter((name) => !names.includes(name)) ?? [];
  if (unknown.length > 0) throw new Error(`unknown value for --only: ${unknown}; expected any of ${names}`);
  // Downloads and builds are cached for later runs.
  const cache = join(tmpdir(), "metastore-stacks-cache");
  const total = { passed: 0, failed: 0, skipped: 0 };
  const summary: string[] = [];
  for (const stack of stacks.filter(({ name }) => wanted?.includes(name) ?? true)) {
    console.log(`\n--- ${stack.title}`);
    const folder = join(cache, stack.name);
    mkdirSync(folder, { recursive: true });
    const counts = await runStack(stack, folder).catch((error: unknown): Counts => {
      console.log(`  ${error instanceof Error ? error.message : error}`);
      return { passed: 0, failed: 1, skipped: 0, note: "could not be run" };
    });
    total.passed += counts.passed;
    total.failed += counts.failed;
    total.skipped += counts.skipped;
    const { passed, failed, skipped, note } = counts;
    summary.push(`${stack.title}: passed ${passed}, failed ${failed}, skipped ${skipped} (${note})`);
  }
  console.log(`\n${summary.join("\n")}`);
  console.log(`${total.passed} passed, ${total.failed} failed, ${total.skipped} skipped`);
  return total.failed === 0 ? 0 : 1;
}

process.chdir(repositoryRoot);
process.exitCode = await main();
