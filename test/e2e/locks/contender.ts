/**
 * A process that competes for the lock and the election with MetaStore's client, until its standard input is
 * closed. It prints one line of JSON for each acquisition. Its only argument is `ContenderOptions` as JSON.
 */

import { setTimeout as sleep } from "node:timers/promises";
import {
  connect,
  type Lease,
  type Lock,
  LockLostError,
  type LockOptions,
  MetaStoreError,
} from "../../../src/client/index.ts";
import { createPrng } from "../../../src/lib/prng.ts";
import { type Hold, hostNowMs, type QueueName, queues } from "./checks.ts";

export interface ContenderOptions {
  readonly endpoints: string;
  readonly seed: number;
  readonly lease: { readonly ttl: number; readonly marginMs?: number };
  /** The speed of this process's clock relative to the servers' clock. */
  readonly clockRate: number;
  /** If true, all acquisitions use one lease until it is lost. Otherwise each has its own. */
  readonly sharesLease: boolean;
}

const options: ContenderOptions = JSON.parse(process.argv[2]!);
const trueNow = performance.now.bind(performance);
performance.now = () => trueNow() * options.clockRate;

const client = connect(options.endpoints);
const prng = createPrng(options.seed);
/** The latest time at which the signal of each current acquisition was unaborted. */
const heldUntilMs = new Map<Lock, number>();
let sharedLease: Lease | undefined;
let isStopping = false;

function sampleSignals(): void {
  // The time is taken first, so a pause of the process between the two steps cannot overstate it.
  const nowMs = hostNowMs();
  for (const lock of heldUntilMs.keys()) if (!lock.signal.aborted) heldUntilMs.set(lock, nowMs);
}

/** Blocks the event loop, and checks the signals meanwhile, as a long synchronous job would. */
function blockEventLoop(durationMs: number): void {
  const cell = new Int32Array(new SharedArrayBuffer(4));
  for (const endMs = hostNowMs() + durationMs; hostNowMs() < endMs; Atomics.wait(cell, 0, 0, 2))
    sampleSignals();
}

/** Ignores the failures that faults cause. Any other error ends the process, which fails the test. */
function ignoreFault(error: unknown): void {
  if (!(error instanceof MetaStoreError)) throw error;
}

async function acquire(queue: QueueName): Promise<Lock> {
  if (options.sharesLease && (sharedLease?.signal.aborted ?? true))
    sharedLease = await client.lease(options.lease);
  const lockOptions: LockOptions = {
    ...(sharedLease === undefined ? options.lease : { lease: sharedLease }),
    ...(prng.below(5) === 0 ? { waitMs: prng.below(300) } : {}),
  };
  return queue === "lock"
    ? client.lock(queue, lockOptions)
    : client.election(queue).campaign("node", lockOptions);
}

async function holdOnce(queue: QueueName): Promise<void> {
  const lock = await acquire(queue);
  const fromMs = hostNowMs();
  heldUntilMs.set(lock, Number.NEGATIVE_INFINITY);
  let fencedOut = 0;
  for (let steps = 1 + prng.below(4); steps > 0 && !lock.signal.aborted; steps--) {
    sampleSignals();
    const write = lock.put(`fenced/${queue}`, String(lock.token), { timeoutMs: 10_000 });
    // The write is sent only after the event loop runs again, when another contender may be the holder.
    if (prng.below(25) === 0) blockEventLoop(options.lease.ttl * (500 + prng.below(1_000)));
    await write.catch((error) => {
      if (error instanceof LockLostError) fencedOut += 1;
      ignoreFault(error);
    });
    await sleep(prng.below(40));
  }
  sampleSignals();
  const wasLost = lock.signal.aborted;
  await lock.release().catch(ignoreFault);
  const untilMs = heldUntilMs.get(lock)!;
  heldUntilMs.delete(lock);
  const times = Number.isFinite(untilMs) ? { fromMs, untilMs } : { fromMs };
  const hold: Omit<Hold, "contender"> = { queue, token: lock.token, ...times, wasLost, fencedOut };
  console.log(JSON.stringify(hold));
}

const sampler = setInterval(sampleSignals, 5);
process.stdin.resume().on("end", () => {
  isStopping = true;
  clearInterval(sampler);
  void client.close();
});
await Promise.all(
  queues.map(async (queue) => {
    while (!isStopping) {
      await holdOnce(queue).catch(ignoreFault);
      await sleep(prng.below(20));
    }
  }),
);
