/**
 * `npm test -- fuzz-frames` sends structure-aware random frames to a transport in this process.
 *
 * The transport must not throw, every call must end when its connection has closed, and a valid call must
 * succeed after every 48 connections.
 *
 * - `--transport NAME`: `wire` (default) or `grpc-js`.
 * - `--frames N`: the minimum number of frames (default 20000).
 * - `--seed S`: the random seed (default 1).
 * - `--first N`: the number of the first connection (default 0). With `--frames 1` it replays that
 *   connection.
 */
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { printVerdict } from "../../support/harness/summary.ts";
import { Random } from "../random.ts";
import { TIMEOUT_MS, waitForEvent } from "../timeout.ts";
import { transportNamed, transports } from "../transports.ts";
import { describeFrames, type FuzzScript, makeScript } from "./fuzz-frames.ts";
import { FuzzTarget } from "./fuzz-target.ts";

const { values: flags } = parseArgs({
  options: {
    transport: { type: "string", default: Object.keys(transports).at(-1) ?? "grpc-js" },
    frames: { type: "string", default: "20000" },
    seed: { type: "string", default: "1" },
    first: { type: "string", default: "0" },
  },
});
const seed = Number(flags.seed);
const framesMin = Number(flags.frames);

/** Number of concurrent connections. */
const CONCURRENCY = 16;
const CONNECTIONS_PER_CHECK = 48;
/** Maximum time to wait for the server, which may have stopped reading after a GOAWAY. */
const LINGER_MS = 100;
const FRAMES_SHOWN = 12;

const duplexAndUnary = [
  "Echo",
  "EchoLater",
  "Fail",
  "FailLater",
  "Never",
  "Chat",
  "Paced",
  "Brief",
  "Deaf",
  "Quiet",
];
const throwing = ["ThrowAtOpen", "ThrowAtMessage", "ThrowAtHalfClose", "EndAtOpen"];
const methods = [...duplexAndUnary, ...throwing, "Pour", "Silent"];

interface RunningScript {
  readonly number: number;
  readonly script: FuzzScript;
}

const running = new Set<RunningScript>();
let failed = 0;

function fail(what: string, among: Iterable<RunningScript> = running): void {
  failed++;
  console.log(`not ok  ${what}`);
  for (const { number, script } of among) {
    console.log(
      `  repeat: npm test -- fuzz-frames --transport ${flags.transport} --seed ${seed} --first ${number} --frames 1`,
    );
    console.log(`    ${describeFrames(script.frames.slice(-FRAMES_SHOWN))}`);
  }
}

process.on("uncaughtException", (error) => fail(`uncaught: ${error.stack ?? error}`));
process.on("unhandledRejection", (reason) =>
  fail(`unhandled rejection: ${reason instanceof Error ? reason.stack : String(reason)}`),
);

async function playScript(target: FuzzTarget, { pieces, neverReads, ending }: FuzzScript): Promise<void> {
  const socket = target.connect();
  const closed = once(socket, "close").catch(() => undefined);
  socket.on("error", () => {}); // The server is expected to reject many of these connections.
  if (!neverReads) socket.resume();
  for (const piece of pieces) {
    if (socket.destroyed || !socket.writable) break;
    if (!socket.write(piece)) {
      await waitForEvent((done) => socket.once("drain", done).once("close", done), LINGER_MS);
    }
    await new Promise((resolve) => setImmediate(resolve));
  }
  if (ending === "end") {
    socket.end();
    await Promise.race([closed, sleep(LINGER_MS)]);
  }
  socket.destroy();
  await closed;
}

/** Waits for all calls to end after their connections have closed. Returns false on timeout. */
async function allCallsEnd(target: FuzzTarget): Promise<boolean> {
  const deadline = performance.now() + TIMEOUT_MS;
  while (target.records.openCalls > 0 && performance.now() < deadline) await sleep(5);
  return target.records.openCalls === 0;
}

async function main(): Promise<number> {
  const target = await FuzzTarget.start(transportNamed(flags.transport), fail);
  const recorded = [await target.recordSession()];
  let [frames, connections, number] = [0, 0, Number(flags.first)];
  const startedAt = performance.now();
  while (frames < framesMin && failed < 10) {
    const batch: RunningScript[] = [];
    const player = async (): Promise<void> => {
      while (batch.length < CONNECTIONS_PER_CHECK && frames < framesMin) {
        const entry = { number, script: makeScript(new Random(seed, number), methods, recorded) };
        number++;
        frames += entry.script.frames.length;
        batch.push(entry);
        running.add(entry);
        await playScript(target, entry.script);
        running.delete(entry);
      }
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, player));
    connections += batch.length;
    if (!(await allCallsEnd(target))) {
      fail(`${target.records.openCalls} calls are still open after their connections have closed`, batch);
      target.records.openCalls = 0;
    }
    const wrong = await target.checkValidCall();
    if (wrong !== undefined) fail(wrong, batch);
  }
  const seconds = (performance.now() - startedAt) / 1_000;
  await target.close();
  console.log(
    `${flags.transport}, seed ${seed}: ${frames} frames on ${connections} connections, ${target.records.openedCalls} calls reached handlers, ${(frames / seconds).toFixed(0)} frames/s`,
  );
  return printVerdict(frames > 0 && failed === 0);
}

// The handlers above would swallow an exception of the fuzzer itself, and the open server would keep the process alive.
process.exitCode = await main().catch((error: unknown) => {
  console.error(error);
  process.exit(1);
});
