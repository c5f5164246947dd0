/** The clients' reads, writes and transactions. */

import { setTimeout as sleep } from "node:timers/promises";
import { type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import { hostNowMs } from "../locks/checks.ts";
import { accounts, SEATS_MAX, seatPrefix, TOTAL_BALANCE } from "./checks.ts";
import type { Workload } from "./workload.ts";

export function startCalls(workload: Workload, client: MetaStoreClient): void {
  workload.probe("read", 1_000, () => read(workload, client));
  workload.probe("write", 1_000, () => write(workload, "write", client));
  workload.probe("new client", 2_000, async () => {
    const newClient = workload.connect();
    await write(workload, "new client", newClient).finally(() => workload.disconnect(newClient));
  });
  workload.repeat("transfer", 2_000, () => transfer(workload, client));
  workload.repeat("seat", 2_000, () => takeOrFreeSeat(workload, client));
}

async function read(workload: Workload, client: MetaStoreClient): Promise<void> {
  const known = workload.acknowledgedRevision(hostNowMs());
  const { revision } = (await client.kv.range(accounts[0]!)).header;
  if (revision < known)
    workload.violate(`a read returned revision ${revision} after a write at revision ${known}`);
}

async function write(workload: Workload, operation: string, client: MetaStoreClient): Promise<void> {
  const { revision } = await workload.recordWrite(operation, (key, id) => client.put(key, id));
  const atMs = hostNowMs();
  if (revision > workload.acknowledgedRevision(atMs))
    workload.journal.acknowledgements.push({ revision, atMs });
}

/** Moves an amount between two accounts. The pause between the reads lets other transfers commit meanwhile. */
function transfer(workload: Workload, client: MetaStoreClient): Promise<void> {
  const { prng } = workload;
  const from = prng.below(accounts.length);
  const to = (from + 1 + prng.below(accounts.length - 1)) % accounts.length;
  const amount = 1 + prng.below(20);
  return workload.recordWrite("transfer", (receiptKey, id) =>
    client.atomic(async (tx) => {
      const balanceOf = async (key: string): Promise<number> => Number((await tx.get(key))?.string());
      await balanceOf(accounts[from]!);
      await sleep(prng.below(300));
      const balances = await Promise.all(accounts.map(balanceOf));
      const total = balances.reduce((sum, balance) => sum + balance);
      if (total !== TOTAL_BALANCE) workload.violate(`a transaction read a total balance of ${total}`);
      tx.put(accounts[from]!, String(balances[from]! - amount));
      tx.put(accounts[to]!, String(balances[to]! + amount));
      tx.put(receiptKey, id);
    }),
  );
}

/** Adds a seat under a new key if one is free. Only the protection of the range keeps two such transactions apart. */
function takeOrFreeSeat(workload: Workload, client: MetaStoreClient): Promise<void> {
  return workload.recordWrite("seat", (receiptKey, id) =>
    client.atomic(async (tx) => {
      const seats = await tx.list(prefix(seatPrefix));
      await sleep(workload.prng.below(600));
      if (seats.length < SEATS_MAX) tx.put(`${seatPrefix}${workload.nextId()}`, "");
      else tx.delete(seats[0]!.key);
      tx.put(receiptKey, id);
    }),
  );
}
