/** Reads the changes to users and roles for the undo engine. */

import type { MetaStoreClient, MetaStoreError } from "../../client/index.ts";
import { toAuthHistory } from "../../codec/index.ts";
import type { AuthHistory } from "../../history/index.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { withoutRepeats } from "../../undo/index.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";

/** @throws CommandError if the server is etcd. */
export async function readAuthChanges({ auth }: MetaStoreClient): Promise<AuthHistory> {
  return withoutRepeats(toAuthHistory(await auth.records().catch(explainEtcd)));
}

function explainEtcd(error: MetaStoreError): never {
  if (error.code !== "UNIMPLEMENTED") throw error;
  throw new CommandError(
    "UNIMPLEMENTED",
    exitCode.runtime,
    "the server does not record changes to users and roles, because it is etcd",
    `list the current ones with "${commandText("user list")}" and "${commandText("role list")}"`,
  );
}
