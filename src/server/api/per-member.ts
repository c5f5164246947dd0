/** Keeps the memory budgets and queues of the API separate for each member, if a process runs several. */

import type { Clock } from "../../lib/clock.ts";

/**
 * Returns a function that finds a member's own instance of some state, and creates it on first use.
 *
 * A member is identified by its `Clock` object, so all callers within a member must pass the same object.
 */
export function perMember<T>(create: () => T): (clock: Clock) => T {
  const instances = new WeakMap<Clock, T>();
  return (clock) => {
    let instance = instances.get(clock);
    if (instance === undefined) {
      instance = create();
      instances.set(clock, instance);
    }
    return instance;
  };
}
