/** The logging interface of the Raft implementation, and its adapter to the server's logger. */

import type { Logger } from "../../lib/logger.ts";

/**
 * Receives the log lines of the Raft core. Each line is passed as a function, so that a logger need not
 * format the lines that it discards.
 */
export interface RaftLogger {
  debug(text: () => string): void;
  /**
   * Logs a line that etcd-io/raft logs at INFO level but that is too frequent under load. The server logs it
   * at debug level.
   */
  detail(text: () => string): void;
  info(text: () => string): void;
  warn(text: () => string): void;
  error(text: () => string): void;
}

/** Returns a RaftLogger that writes to the member's logger. */
export function createRaftLogger(log: Logger): RaftLogger {
  const debug = (text: () => string): void => {
    if (log.isDebugEnabled !== false) log.debug(text());
  };
  return {
    debug,
    detail: debug,
    info(text) {
      log.info(text());
    },
    warn(text) {
      log.warn(text());
    },
    error(text) {
      log.error(text());
    },
  };
}
