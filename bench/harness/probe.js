// Collects main-thread time, event-loop lag, garbage collection pauses and optionally a CPU profile inside a
// server under test.
// Load it with `node --import file:///.../probe.js?folder=DIR`. /metrics is not enough for a benchmark: its
// lag covers the last 30 seconds or more instead of the measured period, and it does not report the longest
// pause.
//
// The probe listens on DIR/PID.sock. It responds to each command line ("begin", "begin profile", "end",
// "collect") with a line of JSON.
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { Session } from "node:inspector/promises";
import { createServer } from "node:net";
import { join } from "node:path";
import { monitorEventLoopDelay, PerformanceObserver } from "node:perf_hooks";
import { createInterface } from "node:readline";

/**
 * Lag sampling interval. A run of a few seconds needs enough samples for a p99.9, but each sample wakes the
 * server.
 */
const RESOLUTION_MS = 2;
const SAMPLE_US = 200;
const CLOCK_TICK_MS = 10;

const folder = new URL(import.meta.url).searchParams.get("folder") ?? ".";
const lag = monitorEventLoopDelay({ resolution: RESOLUTION_MS });
let pausesMs = [];
const recordPauses = (entries) => {
  for (const { duration } of entries) pausesMs.push(duration);
};
const collections = new PerformanceObserver((list) => recordPauses(list.getEntries()));
let session;
let beganMs = 0;

/** Returns the user and system time of the thread that runs the server, which are fields 14 and 15 of its stat file. */
function mainThreadMs() {
  const stat = readFileSync("/proc/thread-self/stat", "utf8");
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[11]) + Number(fields[12])) * CLOCK_TICK_MS;
}

async function begin(isProfiled) {
  if (isProfiled) {
    session = new Session();
    session.connect();
    await session.post("Profiler.enable");
    await session.post("Profiler.setSamplingInterval", { interval: SAMPLE_US });
    await session.post("Profiler.start");
  }
  beganMs = mainThreadMs();
  pausesMs = [];
  collections.observe({ entryTypes: ["gc"] });
  lag.reset();
  lag.enable();
  return {};
}

async function end() {
  lag.disable();
  recordPauses(collections.takeRecords());
  collections.disconnect();
  const response = {
    mainThreadMs: mainThreadMs() - beganMs,
    lagP999Ms: toLagMs(lag.percentile(99.9)),
    lagMaxMs: toLagMs(lag.max),
    gcMs: pausesMs.reduce((sum, ms) => sum + ms, 0),
    gcMaxMs: Math.max(0, ...pausesMs),
  };
  if (session === undefined) return response;
  const { profile } = await session.post("Profiler.stop");
  session.disconnect();
  session = undefined;
  const file = join(folder, `${process.pid}.cpuprofile`);
  writeFileSync(file, JSON.stringify(profile));
  return { ...response, profile: file };
}

/** Collects all garbage and returns the memory that the process then uses. */
async function collect() {
  const inspector = new Session();
  inspector.connect();
  await inspector.post("HeapProfiler.collectGarbage");
  inspector.disconnect();
  return process.memoryUsage();
}

/**
 * Converts the interval between two timer ticks, which is what Node records, to the lag beyond the requested
 * interval.
 */
function toLagMs(intervalNs) {
  const ms = intervalNs / 1e6 - RESOLUTION_MS;
  return Number.isFinite(ms) && ms > 0 ? ms : 0;
}

// Node loads the probe into the main thread first. If the server then starts in a worker thread, that one takes over.
const socketPath = join(folder, `${process.pid}.sock`);
rmSync(socketPath, { force: true });
createServer((socket) => {
  socket.unref();
  socket.on("error", () => {});
  createInterface({ input: socket }).on("line", async (line) => {
    const response = await (line === "collect"
      ? collect()
      : line === "end"
        ? end()
        : begin(line.endsWith(" profile")));
    socket.write(`${JSON.stringify(response)}\n`);
  });
})
  .listen(socketPath)
  .unref();
