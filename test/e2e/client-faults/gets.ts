/** Checks that concurrent gets, which the client combines into transactions, are linearizable. */

import { subscribe } from "node:diagnostics_channel";
import { setTimeout as sleep } from "node:timers/promises";
import type { CallMessage, MetaStoreClient } from "../../../src/client/index.ts";
import type { Journal, Workload } from "./workload.ts";

export const registerPrefix = "registers/";
/** The name under which the journal counts the gets that a transaction has served. */
export const combinedGets = "get: combined";

export function countCombinedGets(journal: Journal): void {
  subscribe("tracing:metastore:call:asyncEnd", (message) => {
    const { combinedCount, error } = message as CallMessage;
    if (combinedCount !== undefined && error === undefined) journal.count(combinedGets);
  });
}

/**
 * Reads three keys concurrently while another client writes them. The revisions give the order of a key's writes,
 * so a get is linearizable if its revision is not below that of any get or put that had ended before it began.
 *
 * @param writer - A client that bypasses the faulty links, so that its responses overtake those to earlier gets.
 */
export function startGets(workload: Workload, client: MetaStoreClient, writer: MetaStoreClient): void {
  const registers = ["a", "b", "c"].map((name) => ({
    key: `${registerPrefix}${workload.name}/${name}`,
    revision: 0,
  }));

  const get = async (register: (typeof registers)[number]): Promise<void> => {
    const { key, revision: known } = register;
    const kv = await client.get(key);
    const revision = kv?.revision ?? 0;
    if (revision < known)
      workload.violate(`a get of ${key} returned revision ${revision} after revision ${known}`);
    if (kv !== undefined && kv.string() !== key) workload.violate(`a get of ${key} returned ${kv.string()}`);
    register.revision = Math.max(register.revision, revision);
  };
  const getAll = () => Promise.all(registers.map((register) => workload.attempt("get", () => get(register))));
  const read = async (): Promise<void> => {
    for (let round = 0; round < 3; round++) await getAll();
  };
  const writeAndRead = async (register: (typeof registers)[number]): Promise<void> => {
    // The random delay makes some writes fall between the execution of a get and the arrival of its response.
    await sleep(workload.prng.below(2 ** workload.prng.below(11)));
    const { revision } = await writer.put(register.key, register.key);
    register.revision = Math.max(register.revision, revision);
    await getAll();
  };
  workload.repeat("get", 1_000, () =>
    Promise.all([
      read(),
      ...registers.map((register) => workload.attempt("get", () => writeAndRead(register))),
    ]),
  );
}
