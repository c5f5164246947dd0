/**
 * Checks that a saved plan belongs to the connected cluster. The cluster ID is not enough: clusters that were
 * started with the same flags share it, and so may a cluster and its restored backup.
 */

import type { MetaStoreError, Namespace } from "../../client/index.ts";
import { toBytes } from "../../lib/bytes.ts";
import { findDiscontinuity, recoveryText } from "../../lib/identity/discontinuity.ts";
import { CommandError, exitCode } from "../errors/exit-codes.ts";
import { quotedKey } from "../output/escape.ts";
import { inBatches } from "./batches.ts";
import type { Journal } from "./journal.ts";
import type { Step, Witness } from "./plan.ts";
import { readBase, readKeys } from "./reads.ts";
import { filter } from "./spool.ts";

/** @throws CommandError (exit code 6) if the cluster is not the one of the plan, or has another history. */
export async function assertSameCluster(store: Namespace, journal: Journal): Promise<void> {
  const { plan, lastPut, reached } = journal;
  const [first] = plan;
  const now = await readBase(store, toBytes(first!.key));
  const discontinuity = findDiscontinuity(reached, now);
  if (discontinuity !== undefined) {
    const reasons = {
      clusterId: `it is for cluster ${reached.clusterId}, but this is cluster ${now.clusterId}`,
      era: `the cluster ${recoveryText(reached, now)}, and may lack the keys that were written`,
      revision: `its cluster had reached revision ${reached.revision}, but this one is at ${now.revision}`,
    };
    throw otherClusterError(reasons[discontinuity]);
  }
  if (plan.witness) await assertInHistory(store, plan.witness);
  const [put] = lastPut ? filter(plan, ({ index }) => index === lastPut.index) : [];
  if (put) await assertInHistory(store, { key: put.key, value: put.after!, modRevision: lastPut!.revision });
  // In another history, a key can meet the condition of its write although it has another value.
  const existing = filter(journal.openSteps(), ({ modRevision }) => modRevision > 0);
  const check = async (batch: readonly Step[]): Promise<void> => {
    for (const [index, kv] of (await readKeys(store, batch)).entries()) {
      const step = batch[index]!;
      if (kv?.modRevision === step.modRevision && kv.message.value !== step.before) throw missingError(step);
    }
  };
  await inBatches(existing, ({ key, before = "" }) => key.length + before.length, check);
}

async function assertInHistory(store: Namespace, witness: Witness): Promise<void> {
  const { value, modRevision } = witness;
  let isCompacted = false;
  const [kv] = await readKeys(store, [witness], { revision: modRevision }).catch((error: MetaStoreError) => {
    if (error.etcdCode === "futureRevision") throw missingError(witness);
    if (error.etcdCode !== "compacted") throw error;
    isCompacted = true;
    return readKeys(store, [witness]);
  });
  if (isCompacted && (kv === undefined || kv.modRevision > modRevision)) return;
  if (kv?.modRevision !== modRevision || kv.message.value !== value) throw missingError(witness);
}

function missingError({ key, modRevision }: Pick<Witness, "key" | "modRevision">): CommandError {
  const version = `the value that key ${quotedKey(toBytes(key))} had at revision ${modRevision}`;
  return otherClusterError(`this cluster's history lacks ${version}`);
}

export function otherClusterError(reason: string): CommandError {
  return new CommandError(
    "CONDITION_FAILED",
    exitCode.conditionFailed,
    `cannot resume the plan: ${reason}`,
    "select the original cluster with --context or --endpoints; if it was recovered, or restored from a backup, run the original command again",
  );
}
