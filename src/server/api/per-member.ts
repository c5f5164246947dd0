/** Keeps the memory budgets and queues of the API separate for each member, if a process runs several. */

import type { Clock } from "../../lib/clock.ts";

/**
 * Creates a getter for state that must exist once per member, even if several members run in one process. The
 * getter creates the state on first use. It identifies a member by the member's `Clock` object.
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
