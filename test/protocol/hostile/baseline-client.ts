/**
 * A well-behaved client that makes sequential unary calls on two connections during an attack.
 * `hostile-frames.ts` forks it, so that the attacker does not block its event loop. It replies to each IPC
 * message with the measurements since the previous one.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { SYNTHETIC } from "../synthetic-methods.ts";
import { BaselineCaller } from "./baseline-caller.ts";

/** The measurements that this process reports. */
export interface BaselineLap {
  readonly failures: readonly string[];
  /** The latency of each call, in milliseconds. */
  readonly timesMs: readonly number[];
}

/** The timeout is generous because the attacker and the server may occupy all cores. */
const CALL_LIMIT_MS = 20_000;
const PAUSE_MS = 2;
let timesMs: number[] = [];
let failures: string[] = [];
let isOver = false;

async function run(): Promise<void> {
  const client = new BaselineCaller(Number(process.argv[2]));
  for (let number = 0; !isOver; number++) {
    const message = Buffer.from(`baseline ${number} ${"x".repeat(number % 500)}`);
    const begin = performance.now();
    try {
      const path = `${SYNTHETIC}/${number % 2 === 0 ? "Echo" : "EchoLater"}`;
      const response = await client.call(path, message, CALL_LIMIT_MS);
      if (!response.equals(message)) failures.push("the response differs from the request");
    } catch (error) {
      failures.push(error instanceof Error ? error.message : String(error));
    }
    timesMs.push(performance.now() - begin);
    await sleep(PAUSE_MS);
  }
  client.close();
}

process.on("message", () => {
  const lap = { failures, timesMs };
  [timesMs, failures] = [[], []];
  process.send?.(lap satisfies BaselineLap);
});
process.on("disconnect", () => {
  isOver = true;
});
await Promise.all([run(), run()]);
