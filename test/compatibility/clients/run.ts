/**
 * Runs the conformance tests, which use real etcd clients against MetaStore: `npm test -- conformance`. If etcd is installed, the
 * Go tests and the etcdctl commands also run against it, as a reference. A part that needs a missing tool is reported as skipped.
 *
 * - `--only PART,...`: runs only these of `go`, `go-cluster`, `go-auth`, `go-etcd`, `etcdctl` and `etcd3`.
 * - `--run PATTERN`: runs only the Go tests whose names match.
 * - `--storage memory|rocksdb|mixed`: the engine for the Go tests. With `mixed`, the single member uses RocksDB.
 *
 * `ETCD_PROGRAM` selects an etcd binary other than the one on the PATH, and `npm run -s build:etcd 3.6` builds etcd 3.6. If the
 * two versions disagree, MetaStore does what real clients need, and docs/reference/etcd-compatibility.md records the choice.
 *
 * A new test must pass against the reference etcd first:
 *
 * - In `go/`, run `METASTORE_ENDPOINT=HOST:PORT go test ./...` against an etcd that is already running.
 * - For `etcd3/`, set `METASTORE_TEST_SERVER=etcd`.
 * - For `etcdctl/`, set `METASTORE_TEST_SELF=1`.
 */
import { spawn } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { Cluster } from "../../e2e/cluster/harness/index.ts";
import {
  findProgram,
  repositoryRoot,
  type ServerKind,
  ServerProcess,
  versionOf,
} from "../../support/harness/index.ts";
import { storageOf } from "../../support/harness/storages.ts";
import { printSummary } from "../../support/harness/summary.ts";

interface Counts {
  passed: number;
  failed: number;
  skipped: number;
  /** Reasons for the skipped tests. */
  readonly reasons: string[];
}

interface Part {
  readonly name: string;
  readonly title: string;
  run(folder: string): Promise<Counts>;
}

const { values: flags } = parseArgs({
  options: {
    only: { type: "string" },
    run: { type: "string", default: "" },
    storage: { type: "string", default: "memory" },
  },
});

const here = join(repositoryRoot, "test/compatibility/clients");
const etcd = process.env["ETCD_PROGRAM"] ?? findProgram("etcd");
const singleStorage = flags.storage === "mixed" ? "rocksdb" : flags.storage;

const parts: readonly Part[] = [
  { name: "go", title: "Go clientv3 against MetaStore", run: (folder) => goCases(folder, "metastore") },
  { name: "go-cluster", title: "Go clientv3 against a three-member cluster", run: goClusterCases },
  {
    name: "go-auth",
    title: "Go clientv3's watches while authentication changes",
    run: goAuthenticationCases,
  },
  { name: "go-etcd", title: "Go clientv3 against etcd", run: (folder) => goCases(folder, "etcd") },
  { name: "etcdctl", title: "etcdctl against MetaStore and etcd side by side", run: etcdctlCommands },
  { name: "etcd3", title: "npm etcd3 against MetaStore", run: etcd3Cases },
];

function skipped(reason: string): Counts {
  return { passed: 0, failed: 0, skipped: 1, reasons: [reason] };
}

async function goCases(folder: string, kind: ServerKind): Promise<Counts> {
  if (kind === "etcd" && etcd === undefined) return skipped("etcd is not on the PATH");
  const binary = await buildGoCases(folder);
  if (typeof binary !== "string") return binary;
  const server = await ServerProcess.start({
    kind,
    folder: join(folder, kind),
    ...(etcd === undefined ? {} : { program: etcd }),
    ...(kind === "metastore" ? { flags: ["--storage", singleStorage] } : {}),
  });
  try {
    return await runGoCases(binary, {
      METASTORE_ENDPOINT: server.endpoint,
      METASTORE_FRESH: "1",
      METASTORE_IS_ETCD: kind === "etcd" ? "1" : "",
    });
  } finally {
    await server.kill();
  }
}

/**
 * Runs the Go tests against each member of a three-member cluster separately, and then with all three as
 * endpoints.
 */
async function goClusterCases(folder: string): Promise<Counts> {
  const binary = await buildGoCases(folder);
  if (typeof binary !== "string") return binary;
  const cluster = await Cluster.start({
    kind: "metastore",
    size: 3,
    folder: join(folder, "members"),
    isProxied: false,
    storage: storageOf(flags.storage),
  });
  try {
    const single = cluster.members.map(({ endpoint }) => endpoint);
    const runs: Counts[] = [];
    for (const endpoints of [...single, single.join(",")])
      runs.push(await runGoCases(binary, { METASTORE_ENDPOINT: endpoints }));
    return sumOf(runs);
  } finally {
    await cluster.close();
  }
}

/** Runs the Go tests of authentication against one member for each kind of token. */
async function goAuthenticationCases(folder: string): Promise<Counts> {
  const binary = await buildGoCases(folder, "./authentication");
  if (typeof binary !== "string") return binary;
  const secretFile = join(folder, "secret");
  writeFileSync(secretFile, "the key that signs the tokens of this test");
  const tokenFlags = {
    simple: "--auth-token-ttl=2",
    jwt: `--auth-token=jwt,sign-method=HS256,priv-key=${secretFile},ttl=2s`,
  };
  const runs: Counts[] = [];
  for (const [name, tokenFlag] of Object.entries(tokenFlags)) {
    const server = await ServerProcess.start({
      kind: "metastore",
      folder: join(folder, name),
      flags: [tokenFlag, "--bcrypt-cost=4", "--storage", singleStorage],
    });
    runs.push(await runGoCases(binary, { METASTORE_ENDPOINT: server.endpoint }).finally(() => server.kill()));
  }
  return sumOf(runs);
}

function sumOf(runs: readonly Counts[]): Counts {
  const sum = (outcome: "passed" | "failed" | "skipped"): number =>
    runs.reduce((total, counts) => total + counts[outcome], 0);
  const reasons = runs.flatMap((counts) => counts.reasons);
  return { passed: sum("passed"), failed: sum("failed"), skipped: sum("skipped"), reasons };
}

/**
 * Compiles the Go tests and returns the path of the binary. Returns the counts to report if Go is missing or
 * the build fails.
 */
async function buildGoCases(folder: string, goPackage = "."): Promise<string | Counts> {
  const go = findProgram("go");
  if (go === undefined) return skipped("go is not on the PATH");
  const binary = join(folder, "conformance.test");
  const built = await command(go, ["test", "-c", "-o", binary, goPackage], join(here, "go"), {});
  return built.code === 0 ? binary : { passed: 0, failed: 1, skipped: 0, reasons: [] };
}

async function runGoCases(binary: string, environment: Record<string, string>): Promise<Counts> {
  const args = ["-test.v", "-test.timeout=10m", ...(flags.run === "" ? [] : [`-test.run=${flags.run}`])];
  const { code, output } = await command(binary, args, join(here, "go"), environment, hidePasses);
  const count = (outcome: string): number => output.match(new RegExp(`^--- ${outcome}: `, "gm"))?.length ?? 0;
  const counts = { passed: count("PASS"), failed: count("FAIL"), skipped: count("SKIP") };
  // A panic or timeout stops the binary without a result line for the test that was running.
  if (code !== 0 && counts.failed === 0) counts.failed = 1;
  return { ...counts, reasons: goSkipReasons(output) };
}

/** Extracts the reasons for skipped tests. Go prints each reason on the line before "--- SKIP". */
function goSkipReasons(output: string): string[] {
  return [...output.matchAll(/^ {4}\S+\.go:\d+: (.*)\n--- SKIP: (\S+)/gm)].map(
    ([, why, name]) => `${name}: ${why}`,
  );
}

function hidePasses(line: string): boolean {
  return !/^\s*(=== |--- PASS)/.test(line);
}

async function etcdctlCommands(): Promise<Counts> {
  const { code, output } = await script(join(here, "etcdctl", "compare.ts"));
  const line = /^(\d+) passed, (\d+) failed, (\d+) skipped$/m.exec(output);
  if (line === null) return { passed: 0, failed: 1, skipped: 0, reasons: [] };
  const [passed, failed, skips] = line.slice(1).map(Number) as [number, number, number];
  const reasons = [...output.matchAll(/^skipped: (.*)$/gm)].map(([, why]) => why ?? "");
  return { passed, failed: failed === 0 && code !== 0 ? 1 : failed, skipped: skips, reasons };
}

async function etcd3Cases(): Promise<Counts> {
  const mocha = join(repositoryRoot, "node_modules", "mocha", "bin", "mocha.js");
  const { code, output } = await script(mocha, "--exit", join(here, "etcd3", "etcd3.test.ts"));
  const count = (word: string): number =>
    Number(new RegExp(`^\\s+(\\d+) ${word}`, "m").exec(output)?.[1] ?? 0);
  const counts = {
    passed: count("passing"),
    failed: count("failing"),
    skipped: count("pending"),
    reasons: [],
  };
  if (code !== 0 && counts.failed === 0) counts.failed = 1;
  return counts;
}

function script(path: string, ...args: string[]) {
  return command(process.execPath, [path, ...args], repositoryRoot, {});
}

/**
 * Runs a program and returns its exit code and full output. Prints the lines for which `show` returns true.
 */
function command(
  program: string,
  args: readonly string[],
  cwd: string,
  environment: Record<string, string>,
  show: (line: string) => boolean = () => true,
): Promise<{ code: number | null; output: string }> {
  return new Promise((resolve, reject) => {
    const child = spawn(program, args, {
      cwd,
      env: { ...process.env, ...environment },
      stdio: ["ignore", "pipe", "pipe"],
    });
    let output = "";
    let rest = "";
    const onData = (chunk: Buffer): void => {
      output += chunk.toString();
      const lines = (rest + chunk.toString()).split("\n");
      rest = lines.pop() ?? "";
      for (const line of lines) if (show(line)) console.log(`  ${line}`);
    };
    child.stdout.on("data", onData);
    child.stderr.on("data", onData);
    child.once("error", reject);
    child.once("close", (code) => resolve({ code, output }));
  });
}

async function main(): Promise<number> {
  const wanted = flags.only?.split(",");
  const unknown = wanted?.filter((name) => !parts.some((part) => part.name === name)) ?? [];
  if (unknown.length > 0)
    throw new Error(
      `unknown value for --only: ${unknown}; expected any of ${parts.map((part) => part.name)}`,
    );
  if (etcd !== undefined) console.log(`reference etcd: ${versionOf(etcd, "--version")}`);
  const total = { passed: 0, failed: 0, skipped: 0 };
  const summary: string[] = [];
  for (const part of parts.filter(({ name }) => wanted?.includes(name) ?? true)) {
    console.log(`\n--- ${part.title}`);
    const folder = mkdtempSync(join(tmpdir(), "metastore-conformance-"));
    let counts: Counts;
    try {
      counts = await part.run(folder);
    } catch (error) {
      console.log(`  ${error instanceof Error ? error.message : error}`);
      counts = { passed: 0, failed: 1, skipped: 0, reasons: [] };
    } finally {
      rmSync(folder, { recursive: true, force: true });
    }
    total.passed += counts.passed;
    total.failed += counts.failed;
    total.skipped += counts.skipped;
    summary.push(
      `${part.title}: passed ${counts.passed}, failed ${counts.failed}, skipped ${counts.skipped}`,
    );
    for (const reason of counts.reasons) summary.push(`skipped: conformance ${part.name}: ${reason}`);
  }
  console.log(`\n${summary.join("\n")}`);
  return printSummary(total);
}

process.exitCode = await main();
