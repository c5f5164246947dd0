/**
 * The output side of the audit log, which records client requests and the users who made them. The API layer
 * produces the records.
 */

import type { Clock } from "../../lib/clock.ts";
import { UsageError } from "../../lib/errors.ts";
import type { LogFields, Logger } from "../../lib/logger.ts";
import { noMetrics, type Series } from "../../lib/metrics/metrics.ts";
import { LogFile, type LogFileObserver } from "./log-file.ts";
import { StandardOutput } from "./standard-output.ts";
import { LogTime } from "./timestamp.ts";

/**
 * Minimum interval between two server log messages about failed audit log writes. Messages about dropped
 * audit log lines are limited separately, with the same interval.
 */
const REPORT_INTERVAL_MS = 10_000;

/**
 * Writes the audit log (--audit-log) as JSON lines. Reopens its files on SIGHUP, and counts and logs write
 * failures.
 */
export class AuditLog {
  readonly writeErrors: Series;
  readonly linesDropped: Series;
  readonly #files = new Map<string, LogFile | StandardOutput>();
  readonly #time: LogTime;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #reportedAtMs = new Map<string, number>();

  /**
   * Opens the outputs of the audit log.
   *
   * @param reopensOnSignal - Whether to install the handler for SIGHUP.
   * @throws {@link UsageError} if an output cannot be opened.
   */
  constructor(
    outputs: readonly string[],
    clock: Clock,
    logger: Logger,
    reopensOnSignal = true,
    metrics = noMetrics,
  ) {
    this.writeErrors = metrics.counter(
      "metastore_audit_write_errors_total",
      "Failed attempts to write or reopen the audit log.",
    );
    this.linesDropped = metrics.counter(
      "metastore_audit_lines_dropped_total",
      "Audit log lines that were lost.",
    );
    this.#time = new LogTime(clock);
    this.#clock = clock;
    this.#logger = logger;
    try {
      for (const output of new Set(outputs)) this.#files.set(output, this.#open(output));
    } catch (error) {
      this.close();
      const hint = "Set --audit-log to a file that this user can write or create.";
      throw new UsageError(`cannot open the audit log: ${(error as Error).message}`, hint);
    }
    if (reopensOnSignal) process.on("SIGHUP", this.#reopen);
  }

  write(fields: LogFields): void {
    const record = { level: "info", ts: this.#time.now(), caller: "audit", ...fields };
    const line = Buffer.from(`${JSON.stringify(record)}\n`);
    for (const file of this.#files.values()) file.write(line);
  }

  close(): void {
    process.off("SIGHUP", this.#reopen);
    this.#reportedAtMs.clear();
    for (const file of this.#files.values()) file.close();
  }

  #open(output: string): LogFile | StandardOutput {
    const observer: LogFileObserver = {
      writeFailed: (error) => {
        this.writeErrors.value++;
        this.#report("failed to write the audit log; requests are still served", { output, error });
      },
      restrictionFailed: ({ message: reason }) =>
        this.#logger.warn("cannot restrict the permissions of the audit log to its owner", {
          output,
          reason,
        }),
      dropped: (lineCount) => {
        this.linesDropped.value += lineCount;
        this.#report("dropped audit log lines that could not be written", {
          output,
          total: this.linesDropped.value,
        });
      },
    };
    return StandardOutput.open(output, observer) ?? new LogFile(output, this.#clock, observer);
  }

  readonly #reopen = (): void => {
    for (const [output, file] of this.#files) {
      try {
        file.reopen();
      } catch (error) {
        this.writeErrors.value++;
        this.#logger.error("failed to reopen the audit log; still writing to the previous file", {
          output,
          error,
        });
      }
    }
  };

  #report(message: string, fields: LogFields): void {
    const nowMs = this.#clock.nowMs();
    if (nowMs - (this.#reportedAtMs.get(message) ?? Number.NEGATIVE_INFINITY) < REPORT_INTERVAL_MS) return;
    this.#reportedAtMs.set(message, nowMs);
    this.#logger.error(message, fields);
  }
}
