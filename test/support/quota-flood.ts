/** Floods a prefix that has a quota through several members, while another prefix is being written. */

import assert from "node:assert/strict";
import {
  type MetaStoreClient,
  type MetaStoreError,
  prefix,
  type QuotaLimits,
} from "../../src/client/index.ts";
import { quotaResources } from "../../src/lib/api/quota.ts";
import { until } from "./harness/polling.ts";

export interface Flood {
  /** One client for each member. */
  readonly clients: readonly MetaStoreClient[];
  readonly under: string;
  /** Exactly one limit. With a limit on the history, the flood rewrites one key, and otherwise it creates keys. */
  readonly limits: QuotaLimits;
  readonly valueBytes: number;
  readonly writersPerMember: number;
  /** Number of rejections after which a writer stops. */
  readonly rejections: number;
}

/** Runs a flood, checks the documented bound and the other prefix, and returns the used share of the limit. */
export async function flood({
  clients,
  under,
  limits,
  valueBytes,
  writersPerMember,
  rejections,
}: Flood): Promise<number> {
  const [first] = clients as [MetaStoreClient];
  const { used, max } = quotaResources.find((each) => limits[each.max] !== undefined)!;
  await first.quotas.set(under, limits);
  // A linearizable read makes each member apply the quota.
  await Promise.all(clients.map((client) => client.ready()));
  const value = Buffer.alloc(valueBytes);
  const acknowledged = { keys: 0, liveBytes: 0, historyBytes: 0 };
  const bound = limits[max]! * (1 + clients.length / 10);
  let sent = 0;
  const write = async (client: MetaStoreClient): Promise<void> => {
    for (let rejected = 0; rejected < rejections && acknowledged[used] <= bound;) {
      const key = used === "historyBytes" ? `${under}hot` : `${under}${sent++}`;
      try {
        await client.kv.put(key, value);
        acknowledged.keys++;
        acknowledged.historyBytes = acknowledged.liveBytes += 256 + key.length + valueBytes;
      } catch (error) {
        const { etcdCode, outcome } = error as MetaStoreError;
        if (etcdCode !== "quotaExceeded" && etcdCode !== "tooManyRequests") throw error;
        assert.equal(outcome, "not-applied");
        if (etcdCode === "quotaExceeded") rejected++;
      }
    }
  };
  let isOver = false;
  const flooding = Promise.all(
    clients.flatMap((client) => Array.from({ length: writersPerMember }, () => write(client))),
  );
  const bystanders = clients.map(async (client, i) => {
    while (!isOver) await client.kv.put(`bystander/${i}`, "");
  });
  await Promise.all([
    flooding.finally(() => {
      isOver = true;
    }),
    ...bystanders,
  ]);
  assert.ok(acknowledged[used] <= bound, `${acknowledged[used]} exceeds ${bound}`);
  assert.ok(acknowledged[used] > limits[max]! * 0.9, `only ${acknowledged[used]} was admitted`);
  assert.deepEqual(await first.maintenance.alarms(), []);
  for (const client of clients) assert.equal((await usageOf(client, under))[used], acknowledged[used]);
  const { count } = await first.kv.range(prefix(under), { countOnly: true });
  assert.equal(count, used === "historyBytes" ? 1 : acknowledged.keys);
  return acknowledged[used] / limits[max]!;
}

/** Returns the usage of a prefix on the client's member, once it is counted. */
export async function usageOf(client: MetaStoreClient, under: string) {
  const read = async () =>
    (await client.quotas.list()).quotas.find((each) => String(each.prefix) === under)?.usage;
  await until(async () => (await read()) !== undefined, `${under} is counted`, 60_000);
  return (await read())!;
}
