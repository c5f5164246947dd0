/**
 * A workload for gc-tuning.slow.test.ts. It keeps some objects alive, churns others through the old generation,
 * and prints the peak heap size in bytes.
 */
import { disableMarkingTasks, limitHeapGrowth } from "../../../src/lib/gc-tuning.ts";

const KEPT = 300_000;
const CHURNING = 60_000;
const MADE = 2_000_000;
const PER_ITERATION = 30_000;

disableMarkingTasks(process.execArgv);
limitHeapGrowth(process.execArgv);
/** Exported so that the objects stay alive until the end. */
export const kept = Array.from({ length: KEPT }, (_, i) => ({ i, text: `k${i}` }));
const churning: unknown[] = [];
let peakBytes = 0;
for (let made = 0; made < MADE; made++) {
  churning[made % CHURNING] = { made, text: `g${made}`, list: [made] };
  if (made % PER_ITERATION !== 0) continue;
  peakBytes = Math.max(peakBytes, process.memoryUsage().heapUsed);
  // V8 finishes a background marking cycle between event-loop iterations.
  await new Promise(setImmediate);
}
process.stdout.write(String(peakBytes));
