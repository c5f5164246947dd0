import type { ErrorName } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import { type ExitCode, exitCode } from "./exit-codes.ts";

interface RequestErrorText {
  readonly exitCode: ExitCode;
  readonly message: string;
  readonly hint: string | undefined;
}

const { runtime } = exitCode;

export const tooLargeHint =
  "start the servers with a larger --max-request-bytes: it counts key and value together, and is " +
  `${limits.requestSizeBytesMax} unless set`;

/** What lies behind etcd's refusals of reads, writes, leases and users, and what to do next. */
export const requestErrorTexts: Partial<Readonly<Record<ErrorName, RequestErrorText>>> = {
  compacted: {
    exitCode: exitCode.compacted,
    message: "that revision has been compacted",
    hint: "name a later revision; a read without --rev gives what is there now",
  },
  futureRevision: {
    exitCode: runtime,
    message: "the store has not come to that revision yet",
    hint:
      "name an earlier revision: metastore cluster status --once -o json has the latest; a read without --rev gives what " +
      "is there now",
  },
  noSpace: {
    exitCode: exitCode.noSpace,
    message: "the storage quota was reached: writes are refused while its NOSPACE alarm stands",
    hint:
      "delete what is not needed, then metastore compact now. The alarm goes by itself some seconds after a tenth of the quota " +
      "is free, unless the servers run with --quota-auto-clear=false: metastore alarm disarm. More room: start them with a " +
      "larger --quota-backend-bytes",
  },
  corrupt: {
    exitCode: exitCode.noSpace,
    message: "the cluster has raised a CORRUPT alarm",
    hint: "metastore alarm list names the member",
  },
  requestTooLarge: {
    exitCode: runtime,
    message: "the request is too large",
    hint: tooLargeHint,
  },
  tooManyOps: {
    exitCode: runtime,
    message: "the transaction has too many operations",
    hint: `a server takes ${limits.txnOpsMax}, unless it was started with a larger --max-txn-ops`,
  },
  duplicateKey: {
    exitCode: runtime,
    message: "the transaction writes a key twice",
    hint: "leave one of the two out",
  },
  leaseNotFound: { exitCode: exitCode.notFound, message: "no such lease", hint: "metastore lease list" },
  leaseTtlTooLarge: {
    exitCode: runtime,
    message: "the time to live is too long",
    hint: `give at most ${limits.leaseTtlSecondsMax} seconds`,
  },
  keyNotFound: { exitCode: exitCode.notFound, message: "no such key", hint: undefined },
  rootUserMissing: {
    exitCode: runtime,
    message: "there is no user root yet",
    hint: "metastore user add root:PASSWORD, then metastore user grant root root",
  },
  rootRoleMissing: {
    exitCode: runtime,
    message: "the user root lacks the role root",
    hint: "metastore user grant root root",
  },
  userNotFound: { exitCode: runtime, message: "there is no such user", hint: "metastore user list" },
  roleNotFound: { exitCode: runtime, message: "there is no such role", hint: "metastore role list" },
};
