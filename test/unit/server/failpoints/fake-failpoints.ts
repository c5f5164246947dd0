import { createPrng } from "../../../../src/lib/prng.ts";
import { Failpoints } from "../../../../src/server/failpoints/failpoints.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";

/**
 * Creates failpoints with a simulated clock that record crashes and thread blocks instead of causing them.
 */
export function createFailpoints(): {
  failpoints: Failpoints;
  clock: SimClock;
  crashes: () => number;
  blocks: number[];
} {
  const clock = new SimClock();
  let crashes = 0;
  const blocks: number[] = [];
  const block = (durationMs: number): void => void blocks.push(durationMs);
  const failpoints = new Failpoints({ clock, prng: createPrng(1), crash: () => void crashes++, block });
  return { failpoints, clock, crashes: () => crashes, blocks };
}
