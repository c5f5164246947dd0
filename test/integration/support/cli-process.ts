/** Runs the built CLI and test servers as child processes for the integration tests. */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { watchForConnectionExceptions } from "../../support/harness/connection-exceptions.ts";
import { noUserConfig } from "../../support/harness/index.ts";
import { freePort } from "../../support/harness/ports.ts";
import { metastoreCommand, Program, type ProgramOptions } from "../../support/harness/program.ts";
import { buildCli } from "./cli-build.ts";

export interface Finished {
  readonly stdout: Buffer;
  readonly stderr: string;
  readonly exitCode: number | null;
  readonly tookMs: number;
}

const children = new Set<ChildProcess>();
const folders: string[] = [];

/**
 * Returns the environment for a child process, without the developer's own MetaStore, etcd and Node settings.
 */
function environment(extra: Record<string, string>): NodeJS.ProcessEnv {
  const inherited = Object.entries(process.env).filter(
    ([name]) => !/^(METASTORE|ETCD|ETCDCTL|OCLIF|NODE_OPTIONS|NODE_V8|NO_COLOR|FORCE_COLOR)/.test(name),
  );
  return { ...Object.fromEntries(inherited), ...noUserConfig, ...extra };
}

/** Runs one command of the built CLI and waits for it to exit. */
export async function metastore(
  args: readonly string[],
  options: { readonly stdin?: string | Buffer; readonly env?: Record<string, string> } = {},
): Promise<Finished> {
  const root = await buildCli();
  return finish(process.execPath, [join(root, "bin/run.js"), ...args], options);
}

/** Runs a shell pipeline in which `metastore` is the built CLI. */
export async function shell(script: string, env: Record<string, string> = {}): Promise<Finished> {
  const root = await buildCli();
  const define = `set -o pipefail; metastore() { "${process.execPath}" "${join(root, "bin/run.js")}" "$@"; };`;
  return finish("bash", ["-c", `${define} ${script}`], { env });
}

async function finish(
  command: string,
  args: readonly string[],
  options: { readonly stdin?: string | Buffer; readonly env?: Record<string, string> },
): Promise<Finished> {
  const started = performance.now();
  const child = spawn(command, args, {
    env: environment(options.env ?? {}),
    stdio: ["pipe", "pipe", "pipe"],
  });
  children.add(child);
  const stdout: Buffer[] = [];
  let stderr = "";
  child.stdout.on("data", (chunk: Buffer) => stdout.push(chunk));
  child.stderr.on("data", (chunk: Buffer) => {
    stderr += chunk.toString("utf8");
  });
  child.stdin.end(options.stdin ?? "");
  await once(child, "close");
  children.delete(child);
  return {
    stdout: Buffer.concat(stdout),
    stderr,
    exitCode: child.exitCode,
    tookMs: performance.now() - started,
  };
}

/** Starts a program, which `cleanUp` kills if it is still running. */
export function startProgram(command: readonly string[], options: ProgramOptions = {}): Program {
  const program = new Program(command, options);
  children.add(program.process);
  return program;
}

/** Starts a command of the built CLI without waiting for it. `cleanUp` kills it. */
export async function startCli(args: readonly string[], env: Record<string, string> = {}): Promise<Program> {
  return startProgram(metastoreCommand(args, await buildCli()), { env: environment(env) });
}

export interface TestServer {
  readonly endpoint: string;
  readonly port: number;
  readonly dataDir: string;
  readonly process: ChildProcess;
  /** Stops the server with SIGTERM and resolves with its exit code. */
  stop(): Promise<number | string>;
}

/**
 * Starts `metastore serve` and waits until it is serving. The data goes to a new temporary directory unless
 * `dataDir` is given.
 */
export async function startTestServer(
  options: {
    readonly port?: number;
    readonly dataDir?: string;
    /**
     * Extra flags for `serve`. They replace the default --listen-peer-urls, so they must configure the peer
     * address.
     */
    readonly flags?: readonly string[];
    /** A wrapper command to run the server under. */
    readonly under?: readonly string[];
  } = {},
): Promise<TestServer> {
  const root = await buildCli();
  const port = options.port ?? (await freePort());
  const dataDir = options.dataDir ?? temporaryFolder();
  const args = [
    "serve",
    `--listen-client-urls=http://127.0.0.1:${port}`,
    `--advertise-client-urls=http://127.0.0.1:${port}`,
    `--data-dir=${join(dataDir, "data")}`,
    // Even a single member listens for peers. Use port 0 so that concurrent tests do not collide.
    ...(options.flags ?? ["--listen-peer-urls=http://127.0.0.1:0"]),
  ];
  const server = startProgram([...(options.under ?? []), ...metastoreCommand(args, root)], {
    env: environment({}),
  });
  watchForConnectionExceptions(server.process.stderr);
  await server.prints("serving the etcd API");
  return {
    endpoint: `127.0.0.1:${port}`,
    port,
    dataDir,
    process: server.process,
    stop: () => server.kill("SIGTERM"),
  };
}

export function temporaryFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "metastore-test-"));
  folders.push(folder);
  return folder;
}

/**
 * Kills any remaining child processes and removes the temporary directories. Call it from an `after` hook.
 */
export function cleanUp(): void {
  for (const child of children) child.kill("SIGKILL");
  children.clear();
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true, force: true });
}
