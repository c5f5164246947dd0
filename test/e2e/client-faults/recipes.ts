/** The clients' locks, elections and sessions. The keys of the lock and the election are those of `../locks/checks.ts`. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Lock, MetaStoreClient } from "../../../src/client/index.ts";
import { between } from "../cluster/nemesis/targets.ts";
import { hostNowMs, type QueueName } from "../locks/checks.ts";
import type { Workload } from "./workload.ts";

/** The TTL in seconds. It is shorter than most faults, so that locks and sessions are lost. */
const ttl = 4;

export function startRecipes(workload: Workload, client: MetaStoreClient): void {
  const options = { ttl, signal: workload.stopping };
  const unlessStopped = (error: unknown): void => {
    if (!workload.stopping.aborted) throw error;
  };
  workload.repeat("lock", 200, () =>
    client.withLock("lock", (lock) => hold(workload, "lock", lock), options).catch(unlessStopped),
  );
  workload.repeat("election", 200, () =>
    client
      .election("election")
      .run((leadership) => hold(workload, "election", leadership), options)
      .catch(unlessStopped),
  );
  keepSession(workload, client);
}

/** Makes a few fenced writes, and records for how long the holder's signal was unaborted. */
async function hold(workload: Workload, queue: QueueName, lock: Lock): Promise<void> {
  const { journal, prng } = workload;
  const fromMs = hostNowMs();
  let untilMs = Number.NEGATIVE_INFINITY;
  const sampleSignal = (): void => {
    const nowMs = hostNowMs();
    if (!lock.signal.aborted) untilMs = nowMs;
  };
  const sampler = setInterval(sampleSignal, 50);
  const [key, token] = [`fenced/${queue}`, String(lock.token)];
  const putAtomically = (receiptKey: string, id: string): Promise<void> =>
    lock.atomic((tx) => {
      tx.put(key, token);
      tx.put(receiptKey, id);
    });
  // The holder ignores its signal, as careless work would, so that only fencing keeps its late writes out.
  for (let steps = between(prng, 1, 4); steps > 0; steps--) {
    await workload.attempt<unknown>(queue, () =>
      prng.below(2) === 0 ? lock.put(key, token) : workload.recordWrite("fenced atomic", putAtomically),
    );
    await sleep(between(prng, 600, 1_800));
  }
  clearInterval(sampler);
  sampleSignal();
  journal.holds.push({ contender: workload.name, queue, token: lock.token, fromMs, untilMs });
  journal.count(`${queue}: acquired`);
  if (lock.signal.aborted && !workload.stopping.aborted) journal.count(`${queue}: lost while held`);
}

/** Keeps one key registered all the time, and registers and unregisters others. */
function keepSession(workload: Workload, client: MetaStoreClient): void {
  const { journal } = workload;
  const meter = workload.meter("session");
  const session = client.session({ ttl }).on("lost", () => journal.count("session: lost"));
  const permanentKey = `sessions/${workload.name}`;
  const insist = async <T>(action: () => Promise<T>): Promise<T> => {
    for (;;) {
      const done = await workload.attempt("session", async () => ({ result: await action() }));
      if (done !== undefined) return done.result;
      await sleep(200);
    }
  };
  const registered = insist(() => session.register(permanentKey, "up"));
  workload.repeat("session", 200, async () => {
    if (journal.store.has(permanentKey)) meter.recordSuccess(hostNowMs());
  });
  workload.repeat("session", 2_000, async () => {
    await registered;
    const key = `sessions/${workload.nextId()}`;
    await workload.attempt("session", () => session.register(key, "up"));
    await sleep(workload.prng.below(500));
    await insist(() => session.unregister(key));
    const { header } = await insist(() => client.kv.range(key));
    journal.unregistrations.push({ key, revision: header.revision });
    journal.count("session: keys unregistered");
  });
  workload.goals.push({
    what: "the registered key exists",
    isReached: () => journal.store.has(permanentKey),
  });
}
