/**
 * Reads the configuration of failpoints, which are named places in the server where a test can inject a
 * fault.
 */

import { UsageError } from "../../../lib/errors.ts";

/**
 * Settings for fault injection in tests. They come only from the environment, so that operators do not come
 * across them among the flags.
 */
export interface FailpointConfig {
  /** Address of the HTTP endpoint that sets failpoints. Undefined if there is no endpoint. */
  readonly address: { readonly host: string; readonly port: number } | undefined;
  /** Failpoints that are enabled at startup, in the notation of GOFAIL_FAILPOINTS. */
  readonly terms: string;
}

/**
 * Reads gofail's GOFAIL_HTTP and GOFAIL_FAILPOINTS variables. Returns undefined if neither is set. Throws
 * UsageError for an invalid address.
 */
export function failpointsOf(env: Readonly<Record<string, string | undefined>>): FailpointConfig | undefined {
  const { GOFAIL_HTTP: address = "", GOFAIL_FAILPOINTS: terms = "" } = env;
  if (address === "" && terms === "") return undefined;
  const match = /^(.*):(\d+)$/.exec(address);
  if (address !== "" && match === null)
    throw new UsageError(
      `GOFAIL_HTTP: ${JSON.stringify(address)} is not a valid HOST:PORT`,
      "Set GOFAIL_HTTP to an address such as 127.0.0.1:22381.",
    );
  return { address: match === null ? undefined : { host: match[1]!, port: Number(match[2]) }, terms };
}
