/** The `store` section of `npm run bench`: memory use and startup time of a server with many keys. */

import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { freePorts, ServerProcess } from "../../support/harness/index.ts";
import type { LoadGenerator } from "../harness/generator.ts";
import { commandLine, type ServerUnderTest } from "../harness/server-under-test.ts";
import { medianOf, ratioOf, spreadText } from "../harness/statistics.ts";
import { markdownTable } from "../report/table.ts";

export interface StoreSettings {
  readonly keys: number;
  readonly repeat: number;
  readonly generator: LoadGenerator;
  readonly folder: string;
}

/**
 * One server's resident memory (bytes) and startup time (ms). The restart figures have one value per
 * repetition.
 */
interface StoreCosts {
  readonly loadedBytes: number[];
  readonly restartedBytes: number[];
  readonly readyMs: number[];
}

/** Delay before memory is read, so that background writes finish and short-lived memory is released. */
const SETTLE_MS = 5_000;
const READY_LIMIT_MS = 600_000;
const NO_PROBE: readonly string[] = [];

/** Loads each server once, restarts the servers alternately `repeat` times, and returns the result tables. */
export async function measureStores(
  subjects: readonly ServerUnderTest[],
  base: ServerUnderTest | undefined,
  settings: StoreSettings,
): Promise<string[]> {
  const serversUnderTest = base === undefined ? subjects : [...subjects, base];
  const costs = serversUnderTest.map(
    (): StoreCosts => ({ loadedBytes: [], restartedBytes: [], readyMs: [] }),
  );
  const servers: ServerProcess[] = [];
  try {
    for (const [index, serverUnderTest] of serversUnderTest.entries()) {
      const server = await prepare(serverUnderTest, join(settings.folder, `store-${index}`));
      servers.push(server);
      server.spawn();
      await server.ready(READY_LIMIT_MS);
      await load(server, settings);
      costs[index]?.loadedBytes.push(await residentBytes(server));
      await server.stop();
    }
    for (let round = 0; round < settings.repeat; round++) {
      for (const [index, server] of servers.entries()) {
        server.spawn();
        costs[index]?.readyMs.push(await server.ready(READY_LIMIT_MS));
        costs[index]?.restartedBytes.push(await residentBytes(server));
        await server.stop();
      }
    }
  } finally {
    await Promise.all(servers.map((server) => server.kill()));
  }
  const baseCosts = base === undefined ? undefined : costs.at(-1);
  return subjects.flatMap((subject, index) => {
    const own = costs[index];
    return own === undefined ? [] : lines(subject, own, baseCosts, settings.keys);
  });
}

async function prepare(serverUnderTest: ServerUnderTest, folder: string): Promise<ServerProcess> {
  mkdirSync(folder, { recursive: true });
  const [peerPort] = (await freePorts(1)) as [number];
  const launch = { folder, peerPort, tlsPort: undefined, nodeFlags: NO_PROBE };
  return ServerProcess.prepare({
    kind: "bare",
    folder,
    bareCommand: (clientPort) => commandLine(serverUnderTest, { ...launch, clientPort }),
  });
}

async function load(server: ServerProcess, { generator, keys }: StoreSettings): Promise<void> {
  const nothing = async (): Promise<undefined> => undefined;
  const measured = {
    ...{ endpoint: server.endpoint, ca: undefined },
    usage: () => server.usage(),
    ...{ begin: nothing, end: nothing },
  };
  await generator.preload(measured, keys);
}

async function residentBytes(server: ServerProcess): Promise<number> {
  await sleep(SETTLE_MS);
  return server.usage().residentBytes;
}

const rows = [
  ["resident memory after loading", "loadedBytes", 1.2, mebibytes],
  ["resident memory after restart", "restartedBytes", 1.2, mebibytes],
  ["time to ready", "readyMs", 0.5, seconds],
] as const;

function lines(
  subject: ServerUnderTest,
  own: StoreCosts,
  base: StoreCosts | undefined,
  keys: number,
): string[] {
  const head = [`${keys.toLocaleString("en-US")} keys, 256-byte values`, subject.title];
  const table = markdownTable(
    [...head, ...(base === undefined ? [] : ["etcd", "ratio", "target ratio", "target met"])],
    rows.map(([label, key, ratioMax, text]) => {
      const cells = [label, text(medianOf(own[key]))];
      if (base === undefined) return cells;
      const ratio = ratioOf(own[key], base[key], (value) => value);
      const isMet = ratio.median <= ratioMax;
      return [...cells, text(medianOf(base[key])), spreadText(ratio), `≤ ${ratioMax}`, isMet ? "yes" : "no"];
    }),
  );
  return [...table, ""];
}

function mebibytes(bytes: number): string {
  return `${(bytes / 2 ** 20).toFixed(0)} MiB`;
}

function seconds(ms: number): string {
  return `${(ms / 1_000).toFixed(2)} s`;
}
