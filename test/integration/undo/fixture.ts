/** Writes plans inside the test process, and returns what happened to their keys. */

import { type WriteOptions, writePlan } from "../../../src/cli/plans/write-plan.ts";
import { ClientStore, type MetaStoreClient, OutcomeUnknownError } from "../../../src/client/index.ts";
import { Journal } from "../../../src/plan/journal.ts";
import type { Plan } from "../../../src/plan/plan.ts";

/** Writes the open steps of a plan, and returns {@link outcomesOf} its journal. */
export async function write(
  client: MetaStoreClient,
  planned: Plan | Journal | undefined,
  options: Partial<WriteOptions> = {},
): Promise<string[]> {
  const journal = planned instanceof Journal ? planned : new Journal(planned!);
  const { signal } = new AbortController();
  await writePlan(new ClientStore(client, client.leases), journal, {
    note: "test",
    retryMs: 60_000,
    stop: signal,
    ...options,
  });
  return outcomesOf(journal);
}

/** Returns the outcome and the key of each step, as in "create a". */
export function outcomesOf(journal: Journal): string[] {
  return [...journal.results()].map(([{ key }, outcome]) => `${outcome} ${key}`);
}

/**
 * Makes the client's next transaction that has a note fail with an unknown outcome.
 * @param meanwhile - Runs before the failure. It may call `commit` to let the server apply the transaction.
 */
export function loseNextResponse(
  client: MetaStoreClient,
  meanwhile: (commit: () => Promise<unknown>) => Promise<unknown>,
): void {
  const send = client.kv.commit.bind(client.kv);
  client.kv.commit = async (txn, options) => {
    const note = options?.note;
    if (note === undefined) return send(txn, options);
    client.kv.commit = send;
    // The caller's signal is left out, because it cannot stop a request that is already on its way.
    await meanwhile(() => send(txn, { note }));
    throw new OutcomeUnknownError({ grpc: 4, message: "timed out", endpoint: "" });
  };
}
