/** Implements `--wait` for the commands that deployment tools run while members start, stop or elect a leader. */

import { setTimeout as sleep } from "node:timers/promises";
import { Flags } from "@oclif/core";
import { parseDuration } from "../../lib/settings.ts";
import type { Connected } from "../framework/connected.ts";
import { isForbidden } from "../framework/errors/error-report.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";

const RETRY_MS = 500;

/** Defines `--wait`. The flag's value is in milliseconds. */
export const waitFlag = Flags.custom<number>({
  helpValue: "<duration>",
  parse: async (text) => parseDuration(text),
});

/**
 * Calls `attempt` until it succeeds, and rethrows its error once `waitMs` has passed. Only failed requests and
 * reports of unhealthy members are retried. Rejected credentials are not, because waiting cannot correct them.
 */
export async function retryFor<T>(
  waitMs: number,
  { library }: Connected,
  attempt: () => Promise<T>,
): Promise<T> {
  const endMs = performance.now() + waitMs;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      const isTemporary =
        error instanceof library.MetaStoreError
          ? !isForbidden(error)
          : error instanceof CommandError && error.exitCode === exitCode.partial;
      if (!isTemporary || performance.now() >= endMs) throw error;
    }
    await sleep(RETRY_MS);
  }
}

/** Calls `observe` repeatedly for `steadyMs`. Throws an error that `retryFor` retries if its result changes. */
export async function requireSteady(steadyMs: number, observe: () => Promise<string>): Promise<void> {
  const first = await observe();
  for (const endMs = performance.now() + steadyMs; performance.now() < endMs;) {
    await sleep(RETRY_MS);
    const current = await observe();
    if (current === first) continue;
    throw new CommandError(
      "FAILED_PRECONDITION",
      exitCode.partial,
      `the members are not steady: the state changed from [${first}] to [${current}]`,
      "wait until the rolling restart has finished, and retry",
    );
  }
}
