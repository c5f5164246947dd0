/** The `store` section of `npm run bench`: load time, startup time and memory use by number of keys. */

import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { ServerProcess } from "../../test/support/harness/index.ts";
import { type ComparisonSettings, inOrderOf } from "./comparison.ts";
import { withoutProbe } from "./generator.ts";
import { commandLine, launchPorts, type ServerUnderTest } from "./server-under-test.ts";

/** The duration of a load or a restart, and the server's resident memory after it. */
export interface StoreCost {
  readonly ms: number;
  readonly residentBytes: number;
}

/** The costs of a store of one size, by the title of the server. An empty store has no `loads`. */
export interface StoreResult {
  readonly keys: number;
  readonly loads: Readonly<Record<string, readonly StoreCost[]>>;
  readonly restarts: Readonly<Record<string, readonly StoreCost[]>>;
}

const READY_LIMIT_MS = 600_000;

/** Loads `keys` keys into each server once, and then restarts the servers alternately. */
export async function measureStore(
  serversUnderTest: readonly ServerUnderTest[],
  keys: number,
  settings: ComparisonSettings,
): Promise<StoreResult> {
  const folder = mkdtempSync(join(settings.folder, "store-"));
  const loads: Record<string, StoreCost[]> = {};
  const restarts: Record<string, StoreCost[]> = {};
  const servers: [title: string, server: ServerProcess][] = [];
  const costOf = async (server: ServerProcess, ms: number): Promise<StoreCost> => {
    // The delay lets background writes finish and short-lived memory be released.
    await sleep(settings.seconds * 1_000);
    return { ms, residentBytes: server.usage().residentBytes };
  };
  try {
    for (const serverUnderTest of serversUnderTest) {
      const server = await prepare(serverUnderTest, join(folder, String(servers.length)));
      servers.push([serverUnderTest.title, server]);
      server.spawn();
      await server.ready(READY_LIMIT_MS);
      if (keys > 0) {
        const startMs = performance.now();
        await settings.generator.preload(withoutProbe(server), { keys });
        loads[serverUnderTest.title] = [await costOf(server, performance.now() - startMs)];
      }
      await server.stop();
    }
    for (let round = 0; round < settings.repeat; round++) {
      for (const [title, server] of inOrderOf(round, servers)) {
        server.spawn();
        const cost = await costOf(server, await server.ready(READY_LIMIT_MS));
        restarts[title] = [...(restarts[title] ?? []), cost];
        await server.stop();
      }
    }
    return { keys, loads, restarts };
  } finally {
    await Promise.all(servers.map(([, server]) => server.kill()));
    rmSync(folder, { recursive: true, force: true });
  }
}

async function prepare(serverUnderTest: ServerUnderTest, folder: string): Promise<ServerProcess> {
  const launch = { ...(await launchPorts()), folder, security: "plaintext", nodeFlags: [] } as const;
  return ServerProcess.prepare({
    kind: "bare",
    folder,
    bareCommand: (clientPort) => commandLine(serverUnderTest, { ...launch, clientPort }),
  });
}
