/** The clients' watches, mirrors, `follow()` loops and lease renewals. */

import { once } from "node:events";
import { isDeepStrictEqual } from "node:util";
import { CompactedError, type MetaStoreClient, prefix, type WatchEvent } from "../../../src/client/index.ts";
import { hostNowMs } from "../locks/checks.ts";
import { applyChange, type Change, type State, TOTAL_BALANCE, totalBalance } from "./checks.ts";
import type { Workload } from "./workload.ts";

/** The test writes the current time to this key through every member. Its value shows how far a stream lags. */
export const clockKey = "data/clock";

/** The lease is renewed after a third of this TTL, so it survives exactly the outages that are allowed. */
const LEASE_TTL_SECONDS = 15;

export function toChange({ type, kv, revision }: Pick<WatchEvent, "type" | "kv" | "revision">): Change {
  return { revision, key: kv.keyString(), value: type === "put" ? kv.string() : undefined };
}

/** The watch and the lease each have a client that makes no other calls, because those could trigger its failover. */
export async function startStreams(workload: Workload, client: MetaStoreClient): Promise<void> {
  watch(workload, workload.connect(), 2);
  keepLease(workload, workload.connect());
  follow(workload, client).catch((error) => workload.violate(`follow() failed with ${error.stack}`));
  await mirror(workload, client);
}

function expectConvergence(workload: Workload, operation: string, read: () => State): void {
  const stored = () => new Map([...workload.journal.store].filter(([key]) => key.startsWith("data/")));
  workload.goals.push({
    what: `the ${operation} has the content of the store`,
    isReached: () => isDeepStrictEqual(read(), stored()),
  });
}

function watch(workload: Workload, client: MetaStoreClient, firstRevision: number): void {
  const { journal } = workload;
  const meter = workload.meter("watch");
  let lastRevision = 0;
  const start = (startRevision: number): void => {
    const changes: Change[] = [];
    journal.watches.push({ observer: workload.name, startRevision, changes });
    client
      .watch(prefix("data/"), { startRevision })
      .on("event", (event) => {
        changes.push(toChange(event));
        journal.count("watch: events");
        lastRevision = event.revision;
        if (event.kv.keyString() === clockKey) meter.recordSuccess(Number(event.kv.string()));
      })
      .on("disconnected", (error) => meter.recordFailure(error))
      .on("error", (error) => {
        if (!(error instanceof CompactedError) || error.compactRevision <= lastRevision)
          return workload.violate(`the watch failed after revision ${lastRevision} with ${error.stack}`);
        journal.count("watch: overtaken by a compaction");
        // A compaction may remove the deletions of its own revision.
        start(error.compactRevision + 1);
      });
  };
  start(firstRevision);
  workload.goals.push({
    what: "the watch has delivered the last change",
    isReached: () =>
      lastRevision === journal.history.findLast(({ key }) => key.startsWith("data/"))?.revision,
  });
}

async function follow(workload: Workload, client: MetaStoreClient): Promise<void> {
  const { journal, name: observer } = workload;
  const meter = workload.meter("follow");
  const state = new Map<string, string>();
  const changes: Change[] = [];
  journal.follows.push({ observer, changes });
  expectConvergence(workload, "follow() loop", () => state);
  for await (const event of client.follow(prefix("data/"))) {
    if (event.type === "synced") {
      journal.snapshots.push({
        observer: `${observer}'s follow()`,
        revision: event.revision,
        state: new Map(state),
      });
      journal.count("follow: complete reads");
      continue;
    }
    const change = toChange(event);
    changes.push(change);
    applyChange(state, change);
    if (change.key === clockKey) meter.recordSuccess(Number(change.value));
  }
}

async function mirror(workload: Workload, client: MetaStoreClient): Promise<void> {
  const { journal } = workload;
  const meter = workload.meter("mirror");
  const copy = await client.mirror("data/");
  const read = (): State => new Map([...copy].map(([key, value]) => [`data/${key}`, value]));
  copy.on("error", (error) => workload.violate(`the mirror failed with ${error.stack}`));
  copy.on("change", () => {
    const state = read();
    if (totalBalance(state) !== TOTAL_BALANCE)
      workload.violate(
        `the mirror has a total balance of ${totalBalance(state)} at revision ${copy.revision}`,
      );
    if (state.has(clockKey)) meter.recordSuccess(Number(state.get(clockKey)));
  });
  workload.repeat("mirror", 500, async () => {
    const { revision } = copy;
    journal.snapshots.push({ observer: `${workload.name}'s mirror`, revision, state: read() });
    journal.count("mirror: snapshots");
    // The time is taken first, so a pause of the process between the two steps cannot overstate the claim.
    const due = workload.acknowledgedRevision(hostNowMs() - copy.staleMs);
    if (revision < due)
      workload.violate(`the mirror is at revision ${revision}, but staleMs promises ${due}`);
  });
  expectConvergence(workload, "mirror", read);
}

function keepLease(workload: Workload, client: MetaStoreClient): void {
  const meter = workload.meter("lease");
  // An outage begins when the next renewal is due.
  const recordRenewal = (): void => meter.recordSuccess(hostNowMs() + (LEASE_TTL_SECONDS * 1_000) / 3);
  workload.repeat("lease", 200, async () => {
    const { id } = await client.leases.grant(LEASE_TTL_SECONDS);
    const keepAlive = client.leases.keepAlive(id);
    keepAlive.on("renewed", recordRenewal).on("disconnected", (error) => meter.recordFailure(error));
    await once(keepAlive, "lost", { signal: workload.stopping }).then(
      () => workload.journal.count("lease: lost"),
      () => keepAlive.stop(),
    );
  });
}
