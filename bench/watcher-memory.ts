/**
 * Measures the server's resident memory per idle watcher, first with one watcher per stream and then with
 * 100. Each connection carries 200 streams.
 *
 * Usage: `npm run bench -- watchers [--watchers 10000] [--server etcd]`
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { RawClient, ServerProcess, watchCreate } from "../test/support/harness/index.ts";
import { printResult } from "./harness/disk-load.ts";

const { values: flags } = parseArgs({
  options: {
    watchers: { type: "string", default: "10000" },
    server: { type: "string", default: "metastore" },
  },
});

const STREAMS_PER_CONNECTION = 200;
/** Delay before memory is read, so that temporary allocations can be collected. */
const SETTLE_MS = 5_000;
const OPEN_TIMEOUT_MS = 60_000;

async function main(): Promise<void> {
  const watchers = Number(flags.watchers);
  const kind = flags.server === "etcd" ? "etcd" : "metastore";
  console.log(`${kind}, ${watchers} idle watchers`);
  for (const perStream of [1, 100]) {
    const folder = mkdtempSync(join(tmpdir(), "metastore-watchers-"));
    const server = await ServerProcess.start({ kind, folder });
    const clients: RawClient[] = [];
    try {
      // A first batch absorbs the one-time costs, such as compiled code and buffers.
      await openWatchers(server.endpoint, clients, watchers / 10, perStream);
      await sleep(SETTLE_MS);
      const before = server.usage().residentBytes;
      await openWatchers(server.endpoint, clients, watchers, perStream);
      await sleep(SETTLE_MS);
      const each = (server.usage().residentBytes - before) / watchers;
      printResult(`${perStream} per stream`, `${(each / 1_024).toFixed(2)} KiB per watcher`);
    } finally {
      for (const client of clients) client.close();
      await server.kill();
      rmSync(folder, { recursive: true, force: true });
    }
  }
}

/** Creates the watchers and resolves when every stream has received its first response. */
async function openWatchers(
  endpoint: string,
  clients: RawClient[],
  watchers: number,
  perStream: number,
): Promise<void> {
  const streams = Math.ceil(watchers / perStream);
  const limitMs = performance.now() + OPEN_TIMEOUT_MS;
  let established = 0;
  for (let index = 0; index < streams; index++) {
    if (index % STREAMS_PER_CONNECTION === 0) clients.push(new RawClient(endpoint));
    const stream = clients.at(-1)!.stream("/etcdserverpb.Watch/Watch");
    stream.on("error", () => {});
    // Each watcher gets a "created" response. The first one shows that the stream is established.
    stream.once("data", () => established++);
    stream.resume();
    for (let i = 0; i < perStream; i++) stream.write(watchCreate(`watched/${index}/${i}`).encode());
  }
  while (established < streams) {
    if (performance.now() > limitMs)
      throw new Error(`timed out: only ${established} of ${streams} watch streams received a response`);
    await sleep(50);
  }
}

await main();
