/**
 * Runs h2spec, an HTTP/2 conformance tester, against the client port with and without TLS: `npm test -- h2spec`. Uses the h2spec
 * on the PATH if there is one. Otherwise it builds and caches the version pinned in h2spec/go.mod.
 *
 * - `--only SECTION,...`: runs only these sections or cases, such as `http2/5.1,hpack`.
 * - `--endpoint HOST:PORT [--tls]`: tests a server that is already running.
 * - `--path PATH`: the request path. h2spec sends GET, and HEAD or POST in a few cases.
 * - `--timeout SECONDS`: the time without a response after which a case fails.
 * - `--strict`: also runs h2spec's strict cases.
 *
 * These properties of h2spec help to explain a failure:
 *
 * - It checks RFC 7540, and does not know the changes in RFC 9113.
 * - It accepts a closed connection only if the close is clean, and not after a TCP reset or a TLS close without `close_notify`.
 *   The server should send GOAWAY and keep reading for a while.
 * - Six cases wait for a DATA frame in the response to a GET of `--path`, so that response needs a body.
 * - http2/3.5/2 sends an invalid preface and expects a silent close. It reads the plain-text 400 of HTTP/1.1 as a malformed frame.
 * - http2/5.1/8, 9, 11 and 12 expect an error for frames on a closed stream, although the RFC lets a server ignore them for a
 *   while.
 * - http2/5.1.2/1 exceeds the limit on streams with complete requests, so a fast server finishes some before the limit is reached.
 * - http2/6.9.1/2 requires GOAWAY, and http2/6.9.1/3 requires RST_STREAM. Closing the connection is not enough.
 */
import { spawn, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { findProgram, repositoryRoot, type ServerProcess } from "../../support/harness/index.ts";
import { skipSuite } from "../../support/harness/summary.ts";
import { startDualPortServer } from "./dual-port-server.ts";

const { values: flags } = parseArgs({
  options: {
    only: { type: "string", default: "generic,http2,hpack" },
    endpoint: { type: "string" },
    tls: { type: "boolean", default: false },
    path: { type: "string", default: "/health" },
    timeout: { type: "string", default: "2" },
    strict: { type: "boolean", default: false },
  },
});

interface Counts {
  passed: number;
  failed: number;
  skipped: number;
}

/**
 * Returns the path of h2spec, building it if necessary. Otherwise returns a reason to skip the run, or the
 * build failure.
 */
function findH2spec(): { program: string } | { reason: string } | { failure: string } {
  const onPath = findProgram("h2spec");
  if (onPath !== undefined) return { program: onPath };
  const go = findProgram("go");
  if (go === undefined) return { reason: "neither h2spec nor go is on the PATH" };
  const module = join(repositoryRoot, "test/compatibility/clients/h2spec");
  const pins = createHash("sha256")
    .update(readFileSync(join(module, "go.sum")))
    .digest("hex");
  const folder = join(tmpdir(), `metastore-h2spec-${pins.slice(0, 12)}`);
  const program = join(folder, "h2spec");
  if (existsSync(program)) return { program };
  mkdirSync(folder, { recursive: true });
  const args = ["build", "-o", program, "github.com/summerwind/h2spec/cmd/h2spec"];
  const built = spawnSync(go, args, { cwd: module, encoding: "utf8" });
  return built.status === 0 ? { program } : { failure: `go could not build h2spec:\n${built.stderr}` };
}

async function check(program: string, endpoint: string, isTls: boolean): Promise<Counts> {
  console.log(`--- h2spec on ${endpoint}, ${isTls ? "TLS" : "plain"}`);
  const colon = endpoint.lastIndexOf(":");
  const output = await run(program, [
    ...flags.only.split(","),
    "--host",
    endpoint.slice(0, colon),
    "--port",
    endpoint.slice(colon + 1),
    "--path",
    flags.path,
    "--timeout",
    flags.timeout,
    ...(flags.strict ? ["--strict"] : []),
    ...(isTls ? ["--tls", "--insecure"] : []),
  ]);
  // h2spec overwrites each progress line with the result, so keep only the text after the last carriage
  // return.
  const lines = output.split("\n").map((line) => line.slice(line.lastIndexOf("\r") + 1));
  const summary = /^(\d+) tests, (\d+) passed, (\d+) skipped, (\d+) failed$/m.exec(lines.join("\n"));
  const [tests, passed, skipped, failed] = summary?.slice(1).map(Number) ?? [];
  if (!tests || passed === undefined || skipped === undefined || failed === undefined) {
    console.log(`${lines.slice(-20).join("\n")}\nh2spec did not finish, or --only matched no section`);
    return { passed: 0, failed: 1, skipped: 0 };
  }
  const failures = lines.findIndex((line) => line.startsWith("Failures:"));
  if (failures >= 0)
    console.log(
      lines
        .slice(failures + 1, -1)
        .join("\n")
        .trimEnd(),
    );
  const firstReport = lines.slice(0, failures >= 0 ? failures : lines.length);
  for (const line of firstReport.filter((text) => /^\s+\d+: /.test(text))) {
    console.log(`skipped: h2spec ${line.trim()}: h2spec did not run this case`);
  }
  console.log(`${isTls ? "TLS" : "plain"}: passed ${passed}, failed ${failed}, skipped ${skipped}`);
  return { passed, failed, skipped };
}

function run(program: string, args: readonly string[]): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, { stdio: ["ignore", "pipe", "pipe"] });
    let output = "";
    child.stdout.on("data", (chunk: Buffer) => {
      output += chunk;
    });
    child.stderr.on("data", (chunk: Buffer) => {
      output += chunk;
    });
    child.once("error", reject);
    child.once("close", () => resolve(output));
  });
}

async function checkOwnServer(program: string): Promise<Counts[]> {
  const folder = mkdtempSync(join(tmpdir(), "metastore-h2spec-"));
  let server: ServerProcess | undefined;
  try {
    const ports = await startDualPortServer(folder);
    server = ports.server;
    return [await check(program, ports.plain, false), await check(program, ports.tls, true)];
  } catch (error) {
    console.log(error instanceof Error ? error.message : error);
    return [{ passed: 0, failed: 1, skipped: 0 }];
  } finally {
    await server?.kill();
    rmSync(folder, { recursive: true, force: true });
  }
}

async function main(): Promise<number> {
  const h2spec = findH2spec();
  if ("reason" in h2spec) return skipSuite("h2spec", h2spec.reason);
  if ("failure" in h2spec) {
    console.log(`${h2spec.failure}\n0 passed, 1 failed, 0 skipped`);
    return 1;
  }
  const parts =
    flags.endpoint === undefined
      ? await checkOwnServer(h2spec.program)
      : [await check(h2spec.program, flags.endpoint, flags.tls)];
  const sum = (name: keyof Counts): number => parts.reduce((total, counts) => total + counts[name], 0);
  console.log(`${sum("passed")} passed, ${sum("failed")} failed, ${sum("skipped")} skipped`);
  return sum("failed") === 0 ? 0 : 1;
}

process.exitCode = await main();
