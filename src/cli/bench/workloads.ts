/**
 * The requests that `bench` measures. Every key that they write is attached to one lease, so that the keys
 * are deleted when it ends.
 */

import { once } from "node:events";
import type { Namespace } from "../../client/index.ts";
import { secretBytes } from "../../lib/secure-random.ts";
import type { Request } from "./load.ts";

export const workloads = ["put", "get", "watch"] as const;

export interface Setup {
  /** A view of the store that is limited to the key prefix under which `bench` writes its keys. */
  readonly store: Namespace;
  readonly lease: bigint;
  readonly clients: number;
  readonly valueBytes: number;
  readonly timeoutMs: number;
}

/**
 * Sets up a benchmark: writes one key for each client, and returns a function that sends one measured
 * request. Invalid settings, such as a value that is too large, therefore fail here and not once per request.
 */
export async function prepare(workload: (typeof workloads)[number], setup: Setup): Promise<Request> {
  const { store, lease, clients, timeoutMs } = setup;
  const value = secretBytes(setup.valueBytes);
  const put = (client: number) => store.kv.put(String(client), value, { lease });
  await Promise.all(Array.from({ length: clients }, (_, client) => put(client)));
  if (workload === "put") return put;
  if (workload === "get") {
    return async (client) => {
      if ((await store.kv.get(String(client))) === undefined) throw new Error("the key no longer exists");
    };
  }
  const waits = await Promise.all(
    Array.from({ length: clients }, (_, client) => watchKey(store, String(client), timeoutMs)),
  );
  return async (client) => waits[client]!((await put(client)).header.revision);
}

/** Watches a key, and returns a function that waits until the event of a revision has arrived. */
async function watchKey(store: Namespace, key: string, timeoutMs: number) {
  const watcher = store.watch(key);
  let seen = 0;
  let failure: Error | undefined;
  watcher.on("event", ({ revision }) => {
    seen = revision;
  });
  watcher.on("error", (error) => {
    failure = error;
  });
  await watcher.created;
  return async (revision: number): Promise<void> => {
    if (seen >= revision) return;
    const signal = AbortSignal.timeout(Math.ceil(timeoutMs));
    while (seen < revision) {
      if (failure) throw failure;
      await once(watcher as never, "event", { signal }).catch((error) => {
        throw signal.aborted ? new Error(`the watch event did not arrive within ${timeoutMs} ms`) : error;
      });
    }
  };
}
