/** Starts operations, and reads the variable with which a script makes several commands one operation. */

import type { Header, MetaStoreClient, Namespace } from "../../client/index.ts";
import { isOperationOf, newOperationId } from "../../history/index.ts";
import { shownOperation, splitOperation, storedOperation } from "../../lib/api/stamp.ts";
import { UsageError } from "../../lib/errors.ts";
import { commandText } from "../../lib/text/command-text.ts";

export const operationVariable = "METASTORE_OPERATION";

/** Returns the ID of a new operation, or undefined if the server would not record it. */
export async function startOperation(client: MetaStoreClient): Promise<string | undefined> {
  return await ifRecorded(client, newOperationId(await readHeader(client)));
}

/** Returns an operation unless the server would drop it. The command then prints revisions as the ID of its writes, as on etcd. */
export async function ifRecorded(
  client: MetaStoreClient,
  operation: string | undefined,
): Promise<string | undefined> {
  return operation === undefined || (await client.maintenance.dropsOperations()) ? undefined : operation;
}

/**
 * Returns the value of METASTORE_OPERATION in the form that is sent, or undefined if the variable is not set.
 * @throws UsageError if the value is not an ID. An empty value is usually the result of a failed command substitution.
 */
export function scriptOperation(): string | undefined {
  const value = process.env[operationVariable];
  if (value === undefined) return undefined;
  if (splitOperation(value).operation === shownOperation(value)) return storedOperation(value);
  throw variableError(value === "" ? "is empty" : `is not the ID of an operation: ${JSON.stringify(value)}`);
}

/** @throws UsageError unless the value of METASTORE_OPERATION is from this cluster. An undo would not find the writes otherwise. */
export async function assertOperationOf(store: Namespace, operation: string): Promise<void> {
  const { timelineId } = await readHeader(store);
  if (!timelineId)
    throw new UsageError(`${operationVariable} is set, but etcd records no operations`, "unset the variable");
  if (!isOperationOf(operation, timelineId))
    throw variableError(
      `is mistyped, or is from another cluster or from before a restore: ${shownOperation(operation)}`,
    );
}

/** Sends an empty transaction, which needs no permission for any key. */
async function readHeader(store: Namespace): Promise<Header> {
  return (await store.txn({ then: [] })).header;
}

function variableError(problem: string): UsageError {
  return new UsageError(
    `${operationVariable} ${problem}`,
    `set it to the output of "${commandText("operation")}", or unset it`,
  );
}
