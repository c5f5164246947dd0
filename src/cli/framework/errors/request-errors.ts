/**
 * The explanations that the CLI prints when the cluster rejects a key-value, lease or authentication request.
 */

import { compactionWarning } from "../../../lib/api/key-history.ts";
import type { ErrorName } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import { commandText } from "../../../lib/text/command-text.ts";
import { type ExitCode, exitCode } from "./exit-codes.ts";

interface RequestErrorText {
  readonly exitCode: ExitCode;
  readonly message: string;
  readonly hint: string | undefined;
}

const { runtime } = exitCode;

export const tooLargeHint = `start the servers with a larger --max-request-bytes (default ${limits.requestSizeBytesMax}); the limit covers key and value together`;

/** Returns the exit codes, messages and hints for common etcd errors of key-value, lease and auth requests. */
export const requestErrorTexts = (): Partial<Readonly<Record<ErrorName, RequestErrorText>>> => ({
  compacted: {
    exitCode: exitCode.compacted,
    message: "the requested revision has been compacted",
    hint: "specify a later revision, or omit --rev to read the current state",
  },
  futureRevision: {
    exitCode: runtime,
    message: "the requested revision does not exist yet",
    hint: `specify an earlier revision, or omit --rev to read the current state; "${commandText("cluster status", ["--once"], ["-o", "json"])}" shows the current revision`,
  },
  noSpace: {
    exitCode: exitCode.noSpace,
    message:
      "the storage quota is exceeded: writes that add data are rejected while the NOSPACE alarm is active",
    hint: `restart the members one at a time with a larger --quota-backend-bytes, or delete unneeded keys and run "${commandText("compact", "now")}". ${compactionWarning}. The alarm clears a few seconds after 10% of the quota is free; if the servers run with --quota-auto-clear=false, run "${commandText("alarm disarm")}"`,
  },
  quotaExceeded: {
    exitCode: exitCode.noSpace,
    message: "the write would exceed the quota of a prefix",
    hint: `"${commandText("quota list")}" shows the usage. Raise the limit with "${commandText("quota set")}", delete keys under the prefix, or free its history with "${commandText("compact", "now")}"`,
  },
  quotaInvalid: {
    exitCode: exitCode.usage,
    message: "the quota is invalid",
    hint: commandText("quota set", ["--help"]),
  },
  quotaOverlap: {
    exitCode: runtime,
    message: "the prefix overlaps another one, and a key can have only one quota",
    hint: `choose another prefix, or remove the other quota with "${commandText("quota remove")}"`,
  },
  quotaNotFound: {
    exitCode: exitCode.notFound,
    message: "the prefix has no quota",
    hint: commandText("quota list"),
  },
  quotasTooMany: {
    exitCode: runtime,
    message: `at most ${limits.quotasMax} prefixes can have a quota`,
    hint: "replace several quotas with one for their common prefix",
  },
  corrupt: {
    exitCode: exitCode.noSpace,
    message: "the cluster has raised a CORRUPT alarm",
    hint: `${commandText("alarm list")} shows the affected member`,
  },
  requestTooLarge: {
    exitCode: runtime,
    message: "the request is too large",
    hint: tooLargeHint,
  },
  tooManyOps: {
    exitCode: runtime,
    message: "the transaction has too many operations",
    hint: `split the transaction, or start the servers with a larger --max-txn-ops (default ${limits.txnOpsMax})`,
  },
  duplicateKey: {
    exitCode: runtime,
    message: "the transaction writes the same key twice",
    hint: "remove one of the transaction's two writes to the same key",
  },
  leaseNotFound: { exitCode: exitCode.notFound, message: "no such lease", hint: commandText("lease list") },
  leaseTtlTooLarge: {
    exitCode: runtime,
    message: "the TTL is too long",
    hint: `use at most ${limits.leaseTtlSecondsMax} seconds`,
  },
  keyNotFound: { exitCode: exitCode.notFound, message: "no such key", hint: undefined },
  rootUserMissing: {
    exitCode: runtime,
    message: "the root user does not exist",
    hint: `${commandText("user add", "root:PASSWORD")}, then ${commandText("user grant", "root", "root")}`,
  },
  rootRoleMissing: {
    exitCode: runtime,
    message: "the root user does not have the root role",
    hint: commandText("user grant", "root", "root"),
  },
  userNotFound: { exitCode: runtime, message: "no such user", hint: commandText("user list") },
  roleNotFound: { exitCode: runtime, message: "no such role", hint: commandText("role list") },
});
