/** Starts the listeners and background tasks that run around a started node. */

export { type Housekeeping, startHousekeeping } from "./background-tasks.ts";
export {
  type EarlyPorts,
  type Listeners,
  openEarlyPorts,
  openListeners,
  type ServerAddresses,
} from "./listeners.ts";
