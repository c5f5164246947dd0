/**
 * The logging interface that all modules use. The server implements it with pino (server/logging/logger.ts);
 * tests pass `silentLogger` or a recorder.
 */

/** Structured fields of a log line. */
export type LogFields = Readonly<Record<string, unknown>>;

export interface Logger {
  debug(message: string, fields?: LogFields): void;
  info(message: string, fields?: LogFields): void;
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
}

export const silentLogger: Logger = { debug() {}, info() {}, warn() {}, error() {} };
