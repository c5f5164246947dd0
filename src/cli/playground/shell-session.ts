/** Runs a playground in the background of a POSIX shell, and lists the variables that lead the shell to it. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { secretUint32 } from "../../lib/secure-random.ts";
import { LocalCluster, type LocalClusterOptions } from "./local-cluster.ts";
import { choosePorts } from "./member-ports.ts";
import type { Program } from "./member-process.ts";

export type ShellVariables = Readonly<Record<string, string>>;

/** The only message of the background process. */
interface StartResult {
  readonly variables?: ShellVariables;
  readonly error?: string;
}

const shellPollMs = 500;
const sparePortPairs = 3;

/** The variables of a shell whose playground has not started. They name no usable address and no usable file. */
export const disconnectedVariables: ShellVariables = {
  METASTORE_ENDPOINTS: "no-playground:0",
  ETCDCTL_ENDPOINTS: "127.0.0.1:0",
  METASTORE_CONFIG: "/dev/null/no-playground",
};

/** Returns the names of the variables that belong to the user's own cluster, or to an earlier playground. */
export function variablesToUnset(environment: NodeJS.ProcessEnv): string[] {
  return Object.keys(environment).filter((name) =>
    /^((METASTORE|ETCD|ETCDCTL)_\w+|DEMO_(URL|ADDR\d))$/.test(name),
  );
}

/** Returns a port that a real cluster is unlikely to take later. It is below the ephemeral ports. */
export function unusualPort(): number {
  return 13_000 + (secretUint32() % 6_000);
}

/**
 * Starts `program` in the background, with `words` that make it call `serveShell`, and waits until its members serve.
 * @throws Error if the cluster does not start.
 */
export async function startInBackground(program: Program, words: readonly string[]): Promise<ShellVariables> {
  // A separate session keeps Ctrl-C in the shell from stopping the playground.
  const child = spawn(program.execPath, [...program.args, ...words], {
    detached: true,
    stdio: ["ignore", "ignore", "ignore", "ipc"],
  });
  const [result]: StartResult[] = await Promise.race([once(child, "message"), once(child, "disconnect")]);
  if (result?.variables === undefined)
    throw new Error(result?.error ?? "the playground exited during start-up");
  return result.variables;
}

/** Runs a cluster for `startInBackground`, until the process `shellPid` exits or `stopped` resolves. */
export async function serveShell(
  options: Omit<LocalClusterOptions, "onExit">,
  shellPid: number,
  stopped: Promise<unknown>,
): Promise<void> {
  let cluster: LocalCluster | undefined;
  try {
    cluster = await LocalCluster.create({ ...options, onExit: () => {} });
    await cluster.start();
    await report({ variables: await variablesOf(cluster) });
    await Promise.race([stopped, waitForExit(shellPid)]);
  } catch (error) {
    await report({ error: (error as Error).message });
  } finally {
    await cluster?.stop();
  }
}

function report(result: StartResult): Promise<unknown> {
  return new Promise((resolve) => {
    process.send!(result, resolve);
  });
}

async function variablesOf({ endpoints, folder, members }: LocalCluster): Promise<ShellVariables> {
  const spare = (await choosePorts(sparePortPairs, unusualPort())).flatMap(({ client, peer }) => [
    client,
    peer,
  ]);
  return {
    METASTORE_ENDPOINTS: endpoints.join(","),
    ETCDCTL_ENDPOINTS: endpoints.join(","),
    METASTORE_CONFIG: join(folder, "contexts.yaml"),
    DEMO_URL: members[0]!.clientUrl,
    ...Object.fromEntries(spare.map((port, i) => [`DEMO_ADDR${i + 1}`, `127.0.0.1:${port}`])),
  };
}

async function waitForExit(pid: number): Promise<void> {
  try {
    while (process.kill(pid, 0)) await sleep(shellPollMs);
  } catch {
    // The process no longer exists.
  }
}
