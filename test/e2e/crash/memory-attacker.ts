/**
 * The child process in which `client-memory.ts` runs its attacks, so that they do not delay its well-behaved client.
 * A message with a name starts that attack. Any other message stops it, and is answered with the number of connections.
 */

import { type AttackTarget, memoryAttacks, runMemoryAttack } from "./memory-attacks.ts";

let running = new AbortController();

process.on("message", async ({ name, target }: { name?: string; target: AttackTarget }) => {
  const attack = memoryAttacks.find((each) => each.name === name);
  if (attack === undefined) return running.abort();
  running = new AbortController();
  process.send?.(await runMemoryAttack(attack, target, running.signal));
});
// An attack must not outlive a runner that has crashed.
process.on("disconnect", () => process.exit());
process.send?.("ready");
