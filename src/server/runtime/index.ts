/** Starts the listeners and background tasks of a running member. See ../DESIGN.md. */

export { type BackgroundTasks, startBackgroundTasks } from "./background-tasks.ts";
export { reportExposure } from "./exposure.ts";
export { assertNoOverlookedData, assertNotRenamed, assertRootPasswordInEffect } from "./intent.ts";
export {
  type EarlyPorts,
  type Listeners,
  openEarlyPorts,
  openListeners,
  type ServerAddresses,
} from "./listeners.ts";
export { assertCanServe } from "./preflight.ts";
export { openWaitingPorts } from "./waiting-ports.ts";
