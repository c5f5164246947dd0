// Starts and closes many test clusters from the built package, and prints as JSON what they left behind. Run it
// with --expose-gc, an empty temporary directory and the number of clusters as its argument.
const { readdirSync } = require("node:fs");
const { createServer } = require("node:net");
const { devNull, tmpdir } = require("node:os");
const { setImmediate: nextIteration } = require("node:timers/promises");
const v8 = require("node:v8");

const listeners = () => process.eventNames().map((name) => `${String(name)}:${process.listenerCount(name)}`);
const sorted = (names) => names.sort().join();

/** Describes the parts of the process that a cluster must leave as it found them. */
function processState() {
  return {
    // The tag changes with V8's flags.
    v8Flags: v8.cachedDataVersionTag(),
    listeners: sorted(listeners()),
    files: readdirSync(tmpdir()),
  };
}

/** Lists the open handles, including those that do not keep the process alive. */
async function handles() {
  // Node frees a closed handle in a later event-loop iteration.
  for (let i = 0; i < 10; i++) await nextIteration();
  const { libuv } = process.report.getReport();
  return {
    libuv: sorted(libuv.filter((each) => each.is_active && each.type !== "timer").map(({ type }) => type)),
    runningTimers: libuv.filter((each) => each.is_active && each.type === "timer" && each.repeat > 0).length,
    resources: sorted(process.getActiveResourcesInfo()),
    descriptors: readdirSync("/dev/fd").length,
  };
}

function heapBytes() {
  globalThis.gc();
  return process.memoryUsage().heapUsed;
}

async function main() {
  // Node creates the standard streams on first use. They are not leaks.
  for (const stream of [process.stdout, process.stderr]) stream.write("");
  const before = processState();
  const { startCluster } = require("metastore-kv/testing");
  // The first listening socket makes libuv open a spare descriptor, which it keeps.
  await new Promise((resolve) => {
    const server = createServer().listen(0, "127.0.0.1", () => server.close(resolve));
  });
  const handlesBefore = await handles();
  const heapBefore = heapBytes();
  let running;
  for (let i = 0; i < Number(process.argv[2]); i++) {
    const members = i % 10 === 9 ? 3 : 1;
    const cluster = await startCluster({ members, flags: { "audit-log": devNull } });
    await cluster.connect().kv.put("a", "b");
    await cluster.connect().watch("a").created;
    if (members === 3) await (await cluster.leader()).restart();
    running = { ...processState(), files: [] };
    await cluster.close();
  }
  const result = { before, running, after: processState(), handlesBefore, handlesAfter: await handles() };
  process.stdout.write(JSON.stringify({ ...result, heapGrowthBytes: heapBytes() - heapBefore }));
}

main();
