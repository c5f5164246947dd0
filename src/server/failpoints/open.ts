/**
 * Enables fault injection when a member starts with gofail's environment variables set, as in etcd's tests.
 */

import type { Clock } from "../../lib/clock.ts";
import { UsageError } from "../../lib/errors.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Prng } from "../../lib/prng.ts";
import type { FailpointConfig } from "../config/index.ts";
import { FailpointServer } from "./failpoint-server.ts";
import { Failpoints } from "./failpoints.ts";
import { FailpointHooks } from "./wrappers.ts";

/**
 * Sets the initial failpoints and, if an address is configured, starts their HTTP server. Throws UsageError
 * for an invalid expression or an address that cannot be bound.
 */
export async function openFailpoints(
  { address, terms }: FailpointConfig,
  clock: Clock,
  prng: Prng,
  log: Logger,
): Promise<FailpointHooks> {
  const crash = (): void => void process.kill(process.pid, "SIGKILL");
  const block = (ms: number): void => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
  const failpoints = new Failpoints({ clock, prng, crash, block });
  try {
    const missing = failpoints.setKnown(terms);
    // Unknown failpoints are not an error, because etcd's tests set some that they do not depend on.
    if (missing.length > 0) log.warn("ignoring unknown failpoints", { missing });
    const server = address && (await FailpointServer.listen(failpoints, address.host, address.port));
    log.warn(
      "failpoints are enabled and can crash or stall this member; unset GOFAIL_HTTP and GOFAIL_FAILPOINTS outside of tests",
      { address: address && `${address.host}:${address.port}`, terms },
    );
    return new FailpointHooks(failpoints, server);
  } catch (error) {
    const { message } = error as Error;
    throw new UsageError(
      `failpoints: ${message}`,
      "Correct GOFAIL_HTTP and GOFAIL_FAILPOINTS, or unset them.",
    );
  }
}
