/** Runs kubectl against the suite's cluster. */
import { randomUUID } from "node:crypto";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { run } from "../tools.ts";
import { stateFolder } from "./cluster.ts";

const WAIT_TIMEOUT_MS = 180_000;
const WAIT_INTERVAL_MS = 1_000;

export const kubectl = (...args: string[]): Promise<string> => run("kubectl", ...args);

/** Returns the objects that `kubectl get` lists for these arguments. */
export async function list<Item>(...args: string[]): Promise<Item[]> {
  return JSON.parse(await kubectl("get", ...args, "--output=json")).items;
}

/** Creates or updates objects. */
export async function apply(items: readonly object[]): Promise<void> {
  const path = join(stateFolder, `${randomUUID()}.json`);
  writeFileSync(path, JSON.stringify({ apiVersion: "v1", kind: "List", items }));
  await kubectl("apply", "--server-side", `--filename=${path}`).finally(() => rmSync(path));
}

/**
 * Calls `attempt` until it does not throw, and returns its result. It polls less often than the helpers of polling.ts,
 * because most attempts start a process, which takes CPU time from the cluster.
 */
export async function eventually<T>(attempt: () => T | Promise<T>, timeoutMs = WAIT_TIMEOUT_MS): Promise<T> {
  for (const deadlineMs = performance.now() + timeoutMs; ; await sleep(WAIT_INTERVAL_MS)) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > deadlineMs) throw error;
    }
  }
}
