/**
 * Differential test of etcdctl. Runs the same commands against a new MetaStore and a new etcd, and compares
 * stdout, the last line of stderr and the exit code.
 *
 * Usage: `npm test -- conformance --only etcdctl`
 *
 * - METASTORE_TEST_SELF=1 replaces MetaStore with a second etcd, to validate the commands and the
 *   normalization rules.
 * - ETCD_PROGRAM selects an etcd binary other than the one on the PATH.
 * - `--print` shows the result of every command.
 */
import { spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { findProgram, ServerProcess, versionOf } from "../../../support/harness/index.ts";
import { differences } from "./differences.ts";
import { normalise, rules } from "./rules.ts";
import { type Step, steps } from "./steps.ts";

/** Time allowed for a watch to register before the commands that it should observe run, in milliseconds. */
const WATCH_SETTLE_MS = 500;
const LINES_TIMEOUT_MS = 8_000;
const COMMAND_TIMEOUT_MS = 120_000;

interface Outcome {
  readonly stdout: string;
  readonly stderr: string;
  readonly exit: string;
}

/** Runs etcdctl against one of the two servers, and keeps the values captured from its output. */
class EtcdctlRunner {
  readonly server: ServerProcess;
  readonly captured = new Map<string, string>();
  readonly #program: string;

  constructor(server: ServerProcess, program: string) {
    this.server = server;
    this.#program = program;
  }

  async run(step: Step): Promise<Outcome> {
    if (step.waitMs !== undefined) await sleep(step.waitMs);
    const args = step.args.map((word) =>
      word.replace(/\{(\w+)\}/g, (_, name: string) => this.captured.get(name) ?? ""),
    );
    const outcome =
      step.lines === undefined
        ? await this.#runToCompletion(args, step.stdin ?? "")
        : await this.#runUntilLines(args, step);
    if (step.capture !== undefined) {
      const value = step.capture.pattern.exec(outcome.stdout)?.[1];
      if (value !== undefined) this.captured.set(step.capture.name, value);
    }
    return {
      stdout: normalise(outcome.stdout, this.captured),
      stderr: normalise(lastError(outcome.stderr), this.captured),
      exit: outcome.exit,
    };
  }

  #spawn(args: readonly string[]) {
    const child = spawn(this.#program, ["--endpoints", this.server.endpoint, ...args], {
      env: { PATH: process.env["PATH"] },
      stdio: ["pipe", "pipe", "pipe"],
    });
    const output = { stdout: "", stderr: "" };
    child.stdout.on("data", (chunk: Buffer) => (output.stdout += chunk.toString("latin1")));
    child.stderr.on("data", (chunk: Buffer) => (output.stderr += chunk.toString("latin1")));
    child.stdin.on("error", () => {}); // etcdctl may exit before it has read its input.
    const ended = new Promise<string>((resolve) => {
      child.once("close", (code, signal) => resolve(code === null ? String(signal) : String(code)));
    });
    return { child, output, ended };
  }

  async #runToCompletion(args: readonly string[], stdin: string): Promise<Outcome> {
    const { child, output, ended } = this.#spawn(args);
    child.stdin.end(stdin);
    const timer = setTimeout(() => child.kill("SIGKILL"), COMMAND_TIMEOUT_MS);
    const exit = await ended;
    clearTimeout(timer);
    return { ...output, exit };
  }

  async #runUntilLines(args: readonly string[], step: Step): Promise<Outcome> {
    const { child, output, ended } = this.#spawn(args);
    let exit: string | undefined;
    void ended.then((code) => {
      exit = code;
    });
    await sleep(WATCH_SETTLE_MS);
    for (const command of step.concurrentCommands ?? []) await this.#runToCompletion(command, "");
    const deadline = Date.now() + LINES_TIMEOUT_MS;
    const lines = (): number => output.stdout.split("\n").length - 1;
    while (exit === undefined && lines() < (step.lines ?? 0) && Date.now() < deadline) await sleep(20);
    await sleep(100); // Wait for extra lines, which also count as a difference.
    const stopped = exit === undefined;
    if (stopped) child.kill("SIGINT");
    const code = await ended;
    return { ...output, exit: stopped ? `stopped, ${code}` : code };
  }
}

/**
 * Returns the last line of stderr, which holds the final error. etcdctl logs its retries on the lines before
 * it.
 */
function lastError(stderr: string): string {
  return stderr.trim().split("\n").at(-1) ?? "";
}

function difference(left: Outcome, right: Outcome): string {
  return (["stdout", "stderr", "exit"] as const)
    .filter((part) => left[part] !== right[part])
    .map(
      (part) =>
        `    ${part} of etcd:      ${JSON.stringify(left[part])}\n    ${part} of MetaStore: ${JSON.stringify(right[part])}`,
    )
    .join("\n");
}

async function main(): Promise<number> {
  const [etcd, etcdctl] = [process.env["ETCD_PROGRAM"] ?? findProgram("etcd"), findProgram("etcdctl")];
  if (etcd === undefined || etcdctl === undefined) {
    console.log(`skipped: ${etcd === undefined ? "etcd" : "etcdctl"} is not on the PATH`);
    console.log("0 passed, 0 failed, 1 skipped");
    return 0;
  }
  const isEtcd36 = / 3\.6\./.test(versionOf(etcd, "--version"));
  // MetaStore reports the version numbers of etcd 3.7.
  const comparable = (outcome: Outcome): Outcome =>
    isEtcd36 ? { ...outcome, stdout: outcome.stdout.replaceAll(/\b3\.[67]\.\d+\b/g, "<version>") } : outcome;
  const folder = mkdtempSync(join(tmpdir(), "metastore-etcdctl-"));
  const kind = process.env["METASTORE_TEST_SELF"] === "1" ? "etcd" : "metastore";
  const servers: ServerProcess[] = [];
  let [passed, failed] = [0, 0];
  const explained: string[] = [];
  try {
    // `endpoint status` prints the quota, and MetaStore's default depends on the host's memory.
    const flags = ["--quota-backend-bytes", "134217728"];
    servers.push(
      await ServerProcess.start({ kind: "etcd", folder: join(folder, "etcd"), program: etcd, flags }),
    );
    servers.push(await ServerProcess.start({ kind, folder: join(folder, "metastore"), flags }));
    const [left, right] = servers.map((server) => new EtcdctlRunner(server, etcdctl)) as [
      EtcdctlRunner,
      EtcdctlRunner,
    ];
    for (const step of steps) {
      const [ours, theirs] = await Promise.all([right.run(step), left.run(step)]);
      if (process.argv.includes("--print")) console.log(step.name, JSON.stringify(ours));
      const found = difference(comparable(theirs), comparable(ours));
      const known = differences.find((entry) => entry.step === step.name);
      if (found === "" && known === undefined) passed += 1;
      else if (found === "" && known !== undefined) {
        failed += 1;
        console.log(`NO LONGER DIFFERENT: ${step.name} (${known.reason}); remove it from differences.ts`);
      } else if (known !== undefined) {
        passed += 1;
        explained.push(step.name);
        console.log(`known difference: ${step.name}: ${known.reason}\n${found}`);
      } else {
        failed += 1;
        console.log(`DIFFERENT: ${step.name}\n${found}`);
      }
    }
  } finally {
    await Promise.all(servers.map((server) => server.kill()));
    rmSync(folder, { recursive: true, force: true });
  }
  console.log(
    `${steps.length} commands, ${explained.length} known differences, ${rules.length} normalization rules`,
  );
  console.log(`${passed} passed, ${failed} failed, 0 skipped`);
  return failed === 0 ? 0 : 1;
}

process.exitCode = await main();
