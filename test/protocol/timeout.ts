/** Timeouts for the protocol tests. */

/** Timeout for an event that must happen. It is long enough for a loaded machine and does not test speed. */
export const TIMEOUT_MS = 15_000;

/** Resolves with true when `subscribe` calls its callback, or with false after `limitMs`. */
export function waitForEvent(subscribe: (done: () => void) => void, limitMs = TIMEOUT_MS): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => resolve(false), limitMs);
    subscribe(() => {
      clearTimeout(timer);
      resolve(true);
    });
  });
}

/** Timeout for a handler to be notified that its call has ended. */
export const HANDLER_TIMEOUT_MS = 5_000;
