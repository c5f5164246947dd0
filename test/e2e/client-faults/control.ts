/** The control of the suite: clients with deliberate bugs, and the violations that the checks must report for them. */

import { setTimeout as sleep } from "node:timers/promises";
import { type MetaStoreClient, MetaStoreError, op, type RequestOp } from "../../../src/client/index.ts";
import { OUTAGE_MS_MAX } from "./availability.ts";
import { accounts } from "./checks.ts";
import type { Fault } from "./faults.ts";
import { registerPrefix } from "./gets.ts";

export const expectedViolations: readonly RegExp[] = [
  /a read returned revision/,
  /a get of .* returned revision/,
  /reported as not-applied, and applied 1 times/,
  /reported as applied, and applied 2 times/,
  /a transaction read a total balance/,
  /^atomic: the total balance/,
  /^atomic: a phantom/,
  /^watch: /,
  /^follow: .* twice/,
  /^snapshot: .* mirror/,
  /the mirror has a total balance/,
  /staleMs promises/,
  /^session: .* unregistered/,
  /^lock: .* had an unaborted signal/,
  /^lock: token \d+ wrote/,
  ...["read", "write", "new client", "watch", "follow", "mirror", "lease", "session"].map(
    (operation) => new RegExp(`: ${operation} was unavailable`),
  ),
];

/** Cuts off every client, but lets the measurement believe that a quorum can be reached. */
export const hiddenOutage: Fault = async ({ cluster, hosts }) => {
  await sleep(10_000);
  for (const host of hosts) {
    host.reaches = () => true;
    host.disturb(cluster.members, { kind: "reset" });
  }
  await sleep(2 * OUTAGE_MS_MAX);
};

/** Replaces a method of `target`. The replacement receives the original method in front of the arguments. */
function replace<Target, Name extends keyof Target>(
  target: Target,
  name: Name,
  // biome-ignore lint/suspicious/noExplicitAny: the bugs do not respect the types of the methods
  replacement: (original: (...args: any[]) => any, ...args: any[]) => unknown,
): void {
  const original = (target[name] as (...args: unknown[]) => unknown).bind(target);
  target[name] = ((...args: unknown[]) => replacement(original, ...args)) as Target[Name];
}

/** Returns a function that returns true at every `period`th call. */
function every(period: number): () => boolean {
  let count = 0;
  return () => ++count % period === 0;
}

export function injectBugs(client: MetaStoreClient): void {
  breakCalls(client);
  breakStreams(client);
  breakRecipes(client);
}

function breakCalls(client: MetaStoreClient): void {
  const [isStale, isRepeated, isMisreported] = [every(5), every(5), every(7)];
  replace(client.kv, "range", async (range, key) => {
    const result = await range(key);
    return key === accounts[0] && isStale() ? { ...result, header: { revision: 2 } } : result;
  });
  const isLost = every(5);
  replace(client, "get", async (get, key, options) => {
    const kv = await get(key, options);
    return String(key).startsWith(registerPrefix) && isLost() ? undefined : kv;
  });
  replace(client, "put", async (put, key, value) => {
    const result = await put(key, value);
    if (isMisreported()) throw new MetaStoreError({ grpc: 14, message: "misreported", endpoint: "" });
    return isRepeated() ? put(key, value) : result;
  });
  // These transactions read without a snapshot, and commit without conditions. They also drop some writes, because
  // two transfers do not overlap in every run.
  const isDropped = every(3);
  replace(client, "atomic", async (_, body) => {
    const operations: RequestOp[] = [];
    await body({
      get: (key: string) => client.get(key),
      list: async (range: string) => (await client.kv.range(range)).kvs,
      put: (key: string, value: string) =>
        (accounts.includes(key) && isDropped()) || operations.push(op.put(key, value)),
      delete: (key: string) => operations.push(op.delete(key)),
    });
    await client.txn({ then: operations });
  });
}

function breakStreams(client: MetaStoreClient): void {
  const [isSkipped, isRepeated, isPartial] = [every(20), every(20), every(20)];
  replace(client, "watch", (watch, ...args) => {
    const watcher = watch(...args);
    replace(watcher, "on", (on, name, listener) =>
      on(name, name === "event" ? (event: unknown) => isSkipped() || listener(event) : listener),
    );
    return watcher;
  });
  replace(client, "follow", async function* (follow, ...args) {
    for await (const change of follow(...args)) yield* isRepeated() ? [change, change] : [change];
  });
  replace(client, "mirror", async (open, ...args) => {
    const mirror = Object.defineProperty(await open(...args), "staleMs", { value: 0 });
    replace(mirror, Symbol.iterator, (iterate) => [...iterate()].slice(isPartial() ? 1 : 0).values());
    return mirror;
  });
}

function breakRecipes(client: MetaStoreClient): void {
  // The work starts after the lock has been released, and its writes are not fenced.
  replace(client, "withLock", async (withLock, name, work, options) => {
    const token = await withLock(name, (lock: { token: number }) => lock.token, options);
    const put = (key: string, value: string) => client.kv.put(key, value);
    await work({ token, signal: new AbortController().signal, put, atomic: client.atomic });
  });
  replace(client, "session", (create, ...args) =>
    Object.assign(create(...args), { unregister: async () => {} }),
  );
}
