import { UsageError } from "../../../lib/errors.ts";

/** Faults on demand, which only tests want: never by a flag, so that nobody finds them by chance. */
export interface FailpointConfig {
  /** Where they are set; undefined: nowhere. */
  readonly address: { readonly host: string; readonly port: number } | undefined;
  /** What is set from the start on. */
  readonly terms: string;
}

/** GOFAIL_HTTP and GOFAIL_FAILPOINTS, as gofail has them. Undefined: neither is there. Throws UsageError. */
export function failpointsOf(env: Readonly<Record<string, string | undefined>>): FailpointConfig | undefined {
  const { GOFAIL_HTTP: address = "", GOFAIL_FAILPOINTS: terms = "" } = env;
  if (address === "" && terms === "") return undefined;
  const match = /^(.*):(\d+)$/.exec(address);
  if (address !== "" && match === null)
    throw new UsageError(`GOFAIL_HTTP: ${JSON.stringify(address)} is no HOST:PORT`, "write 127.0.0.1:22381");
  return { address: match === null ? undefined : { host: match[1]!, port: Number(match[2]) }, terms };
}
