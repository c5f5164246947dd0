/** Names the user and the keys of a request that the server has denied. The server's text, which is etcd's, names neither. */

import { X509Certificate } from "node:crypto";
import type { MetaStoreError } from "../../../client/index.ts";
import { commandText } from "../../../lib/text/command-text.ts";
import type { CliConnectOptions } from "../flags.ts";
import { ExplainedError } from "./explained-error.ts";

const NAMED_KEYS_MAX = 5;

/** The flags that turn a key into a range. `ls` and others have none. */
interface RangeFlags {
  readonly prefix?: unknown;
  readonly "from-key"?: unknown;
}

/**
 * Adds the user and the keys to the error, unless it already has a more specific explanation.
 * @param givenKeys - The keys of the command line. The server does not say which of them it has denied.
 */
export function withDeniedRequest(
  error: Error,
  { user, tls }: CliConnectOptions,
  givenKeys: readonly string[],
  flags: RangeFlags,
): Error {
  const { cause, explanation } =
    error instanceof ExplainedError ? error : { cause: error as MetaStoreError, explanation: {} };
  const name = user?.name ?? commonNameOf(tls?.cert);
  const who = name === undefined ? "a client without a user" : `the user ${JSON.stringify(name)}`;
  const keys = givenKeys.length === 0 && cause.key !== undefined ? [cause.key] : givenKeys;
  const why = `${who} lacks a permission for ${subjectOf(keys, flags)}`;
  if (name === undefined) return new ExplainedError(cause, { why, ...explanation });
  const means = user === undefined ? "--cert and --key" : "--user and --password-file";
  const hint = `authenticate as a user with the required permission, using ${means}; "${commandText("user show", name)}" lists the roles of this one`;
  return new ExplainedError(cause, { why, hint, ...explanation });
}

function subjectOf(keys: readonly string[], flags: RangeFlags): string {
  if (keys.length === 0) return "this request";
  const named = keys.slice(0, NAMED_KEYS_MAX).map((key) => `"${key}"`);
  const list =
    named.join(", ") + (keys.length > named.length ? ` and ${keys.length - named.length} more` : "");
  if (flags.prefix === true) return `this request on the keys that start with ${list}`;
  return flags["from-key"] === true
    ? `this request on the keys from ${list} onward`
    : `this request on ${list}`;
}

/** Returns the name that the server takes from a client certificate. Of several, that is the last. */
function commonNameOf(certificate: string | Uint8Array | undefined): string | undefined {
  if (certificate === undefined) return undefined;
  return [new X509Certificate(certificate).toLegacyObject().subject?.CN ?? []].flat().at(-1);
}
