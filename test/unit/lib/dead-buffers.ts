/**
 * A workload for gc-tuning.slow.test.ts. It drops a batch of buffers before each check of `collectNearLimit`, and prints
 * whether that check has collected the batch. The arguments are the resident memory and the sizes of the batches, in MiB.
 */
import { collectNearLimit } from "../../../src/lib/gc-tuning.ts";

const MIB = 1_048_576;
const [residentMib, ...batchesMib] = process.argv.slice(2).map(Number);

let check = (): void => {};
Object.assign(globalThis, {
  setInterval: (callback: () => void) => {
    check = callback;
    return { unref() {} };
  },
});
process.memoryUsage.rss = () => residentMib! * MIB;
collectNearLimit(256 * MIB);

const held: Buffer[] = [];
const results: boolean[] = [];
for (const batchMib of batchesMib) {
  for (let i = 0; i < batchMib; i++) held.push(Buffer.alloc(MIB, 1));
  const first = new WeakRef(held[0]!);
  // A WeakRef keeps its target alive until the current job ends.
  await new Promise(setImmediate);
  held.length = 0;
  check();
  results.push(first.deref() === undefined);
}
process.stdout.write(JSON.stringify(results));
