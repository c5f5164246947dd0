/** One scenario for each asynchronous member of the client's API, named `Class.member`, and some variants in brackets. */

import { once } from "node:events";
import { json, type Leadership, type Lock, op, prefix } from "../../../../src/client/index.ts";
import { until } from "../../../support/harness/polling.ts";
import type { Context, Scenario } from "./fixture.ts";

type Run = Scenario["run"];

const keys = prefix("a/");
const long = { ttl: 600 };
const viewOf = ({ client }: Context) => client.view("a/", json(Number));
const denied = (run: Run): Scenario => ({ run, isDenied: true });
const asRoot = (run: Run): Scenario => ({ run, isRoot: true });
const withTtl = (run: Run): Scenario => ({ run, hasTtl: true });

/** Reads `count` items, and leaves the loop. */
async function take(items: AsyncIterable<unknown>, count = Number.POSITIVE_INFINITY): Promise<void> {
  let taken = 0;
  for await (const _ of items) if (++taken === count) return;
}

/** Reads `count` items, the last of which needs a change by the rival. */
function takeWithChange(c: Context, items: AsyncIterable<unknown>, count: number): Promise<void> {
  c.whenIdle(() => c.rival.put("a/1", "3"));
  return take(items, count);
}

/** Makes the rival hold the lock or leadership `job` until the client is waiting for it. */
async function contend(c: Context): Promise<void> {
  await c.prepare(() => c.grantRivalLease("job/rival"));
  c.whenIdle(() => c.rival.delete("job/rival"));
}

/** Returns a function that makes the rival change a key on its first call, so that an attempt has to be repeated. */
function conflictOnce({ rival }: Context): () => Promise<unknown> {
  let write: Promise<unknown> | undefined;
  return () => (write ??= rival.put("a/1", "3"));
}

/** Returns a function that builds scenarios which use an object, and then dispose of it. */
function using<T extends AsyncDisposable>(open: (c: Context) => Promise<T>) {
  return (use: (object: T, c: Context) => Promise<unknown>): Run =>
    async (c) => {
      const object = await c.prepare(() => open(c));
      await use(object, c).finally(() => object[Symbol.asyncDispose]());
    };
}

const withLock = using<Lock>(({ client }) => client.lock("job", long));
const withLeadership = using<Leadership>(({ client }) => client.election("job").campaign("", long));
const withLease = using(({ client }) => client.lease(long));
const withMirror = using(({ client }) => client.mirror("a/"));
const withSession = using(async ({ client }) => {
  const session = client.session(long);
  await session.register("b", "");
  return session;
});
const dispose = async (object: AsyncDisposable) => object[Symbol.asyncDispose]();
const watch = (c: Context) => c.client.watch(keys, { startRevision: c.revision, signal: c.signal });
const untilAborted = (signal: AbortSignal) => signal.aborted || once(signal, "abort");

const namespace: Record<string, Run | Scenario> = {
  "MetaStoreClient.ready": ({ client, signal }) => client.ready({ signal }),
  "MetaStoreClient.close": ({ client }) => Promise.all([client.get("a/1"), client.close()]),
  "MetaStoreClient.[Symbol.asyncDispose]": ({ client }) => Promise.all([client.get("a/1"), dispose(client)]),
  "Namespace.get": ({ client, signal }) => client.get("a/1", { signal }),
  "Namespace.put": ({ client, signal }) => client.put("b", "", { signal }),
  "Namespace.put (ttl)": withTtl(({ client, signal }) => client.put("b", "", { ...long, signal })),
  "Namespace.create": withTtl(({ client, signal }) => client.create("b", "", { ...long, signal })),
  "Namespace.delete": ({ client, signal, revision }) =>
    client.delete("a/1", { ifRevision: revision, signal }),
  "Namespace.list": ({ client, signal }) => take(client.list(keys, { pageSize: 1, signal })),
  "AsyncList.toArray": ({ client, signal }) => client.list(keys, { pageSize: 1, signal }).toArray(),
  "Listing.pages": ({ client, signal }) => take(client.list(keys, { pageSize: 1, signal }).pages()),
  "Namespace.revisionAt": ({ client, signal }) => client.revisionAt(new Date("2999-01-01"), { signal }),
  "Namespace.commitTimes": ({ client, signal, revision }) => client.commitTimes([revision], { signal }),
  "Namespace.oldest": ({ client, signal }) => client.oldest({ signal }),
  "Namespace.history": ({ client, signal }) => take(client.history("a/1", { signal })),
  "Namespace.stamps": ({ client, signal, revision }) => client.stamps([{ key: "a/1", revision }], { signal }),
  "Namespace.diff": ({ client, signal, revision }) => take(client.diff(keys, { from: revision - 1, signal })),
  "Namespace.changes": async ({ client, rival, signal, revision, prepare }) => {
    const { revision: to } = await prepare(() => rival.put("b", ""));
    await take(client.changes(keys, { from: revision, to, previous: true, signal }));
  },
  "Namespace.operation": ({ client, signal }) => client.operation({ signal }),
  "Namespace.previewUndo": ({ client, signal, revision }) => client.previewUndo(`${revision}`, { signal }),
  "Namespace.undo": ({ client, signal, revision }) => client.undo(`${revision}`, { signal }),
  "UndoPlan.apply": async ({ client, signal, revision, prepare }) =>
    (await prepare(() => client.previewUndo(`${revision}`))).apply({ signal }),
  "Namespace.atomic": (c) => {
    const conflict = conflictOnce(c);
    return c.client.atomic(
      async (tx) => {
        await tx.get("a/1");
        await conflict();
        tx.put("b", "");
      },
      { signal: c.signal },
    );
  },
  "Namespace.atomic (pending function)": ({ client, signal, ownWork }) =>
    client.atomic(
      async (tx) => {
        await tx.get("a/1");
        await ownWork();
      },
      { signal },
    ),
  "Transaction.get": ({ client, signal }) => client.atomic((tx) => tx.get("a/1"), { signal }),
  "Transaction.list": ({ client, signal }) => client.atomic((tx) => tx.list(keys), { signal }),
  "TransactionView.get": (c) => c.client.atomic((tx) => tx.view(viewOf(c)).get("1"), { signal: c.signal }),
  "TransactionView.list": (c) => c.client.atomic((tx) => tx.view(viewOf(c)).list(), { signal: c.signal }),
  "TransactionView.update": (c) =>
    c.client.atomic((tx) => tx.view(viewOf(c)).update("1", (value) => value + 1), { signal: c.signal }),
  "View.get": (c) => viewOf(c).get("1", { signal: c.signal }),
  "View.put": withTtl((c) => viewOf(c).put("1", 3, { ...long, signal: c.signal })),
  "View.create": (c) => viewOf(c).create("3", 3, { signal: c.signal }),
  "View.update": (c) => {
    const conflict = conflictOnce(c);
    return viewOf(c).update("1", (value) => conflict().then(() => value + 1), { signal: c.signal });
  },
  "View.delete": (c) => viewOf(c).delete("1", { signal: c.signal }),
  "View.list": (c) => take(viewOf(c).list({ pageSize: 1, signal: c.signal })),
};

const following: Record<string, Run | Scenario> = {
  "Namespace.watch": (c) => takeWithChange(c, watch(c), 3),
  "Watcher.created": (c) => {
    const watcher = c.client.watch(keys);
    c.onAbort(() => watcher.cancel());
    return watcher.created.finally(() => watcher.cancel());
  },
  "Watcher.[Symbol.asyncIterator]": (c) => take(watch(c), 1),
  "Watcher.[Symbol.asyncDispose]": (c) => dispose(watch(c)),
  "Namespace.follow": (c) => takeUntilSynced(c, c.client.follow(keys, { signal: c.signal })),
  "Namespace.follow (return)": (c) => {
    const changes = c.client.follow(keys);
    c.onAbort(() => changes.return());
    return takeUntilSynced(c, changes);
  },
  "View.follow": (c) => takeUntilSynced(c, viewOf(c).follow({ signal: c.signal })),
  "Namespace.mirror": async ({ client, signal }) => (await client.mirror("a/", json(), { signal })).close(),
  "View.mirror": async (c) => (await viewOf(c).mirror({ signal: c.signal })).close(),
  "Mirror.waitFor": withMirror(async (mirror, { rival, signal }) => {
    await mirror.waitFor((await rival.put("b", "")).revision, { signal });
  }),
  "Mirror.waitFor (mirror.close)": withMirror(async (mirror, { rival, onAbort }) => {
    onAbort(() => mirror.close());
    await mirror.waitFor((await rival.put("b", "")).revision);
  }),
  "Mirror.[Symbol.asyncDispose]": withMirror(dispose),
};

const coordination: Record<string, Run | Scenario> = {
  "Namespace.lease": async ({ client }) => (await client.lease(long)).revoke(),
  "Namespace.put (lease)": withLease((lease, { client, signal }) => client.put("b", "", { lease, signal })),
  "Lease.revoke": withLease((lease) => lease.revoke()),
  "Lease.[Symbol.asyncDispose]": withLease(dispose),
  "Namespace.lock": async (c) => {
    await contend(c);
    await (await c.client.lock("job", { ...long, signal: c.signal })).release();
  },
  "Namespace.lock (shared lease)": withLease(async (lease, c) => {
    await contend(c);
    await c.client.lock("job", { lease, signal: c.signal }).then(
      (lock) => lock.release(),
      () => undefined,
    );
    // The lease is revoked only once the key is gone, because that would hide a key that was left behind.
    await c.prepare(async () => {
      const isLeft = async () =>
        (await c.rival.kv.range(prefix("job/"))).kvs.some((kv) => kv.lease === lease.id);
      await until(async () => lease.signal.aborted || !(await isLeft()), "the lock's key is deleted");
    });
  }),
  "Namespace.withLock": async (c) => {
    await contend(c);
    await c.client.withLock("job", (lock) => lock.put("b", ""), { ...long, signal: c.signal });
  },
  "Lock.put": withLock((lock, { signal }) => lock.put("b", "", { signal })),
  "Lock.create": withTtl(withLock((lock, { signal }) => lock.create("b", "", { ...long, signal }))),
  "Lock.delete": withLock((lock, { signal }) => lock.delete("a/1", { signal })),
  "Lock.txn": withLock((lock, { signal }) => lock.txn({ then: [op.put("b", "")] }, { signal })),
  "Lock.atomic": withLock((lock, { signal }) =>
    lock.atomic(async (tx) => tx.put("b", (await tx.get("a/1"))!.value), { signal }),
  ),
  "Lock.release": withLock((lock) => lock.release()),
  "Lock.[Symbol.asyncDispose]": withLock(dispose),
  "Election.campaign": async (c) => {
    await contend(c);
    await (await c.client.election("job").campaign("", { ...long, signal: c.signal })).resign();
  },
  "Election.run": async (c) => {
    await contend(c);
    let terms = 0;
    const lead = async (leadership: Leadership): Promise<void> => {
      await leadership.put("b", "");
      if (++terms === 2) return;
      c.whenIdle(() => c.rival.delete(leadership.key));
      await untilAborted(leadership.signal);
    };
    await c.client.election("job").run(lead, { ...long, signal: c.signal });
  },
  "Election.leader": ({ client, signal }) => client.election("job").leader({ signal }),
  "Election.observe": (c) => takeTwoLeaders(c, c.client.election("a").observe({ signal: c.signal })),
  "Election.observe (return)": (c) => {
    const leaders = c.client.election("a").observe();
    c.onAbort(() => leaders.return());
    return takeTwoLeaders(c, leaders);
  },
  "Leadership.proclaim": withLeadership((leadership, { signal }) => leadership.proclaim("b", { signal })),
  "Leadership.resign": withLeadership((leadership) => leadership.resign()),
  "Session.register": ({ client, onAbort }) => {
    const session = client.session(long);
    onAbort(() => session.close());
    return session.register("b", "").finally(() => session.close());
  },
  "Session.register (restoring a deleted key)": withSession(async (session, c) => {
    c.onAbort(() => session.close());
    await c.rival.delete("b");
    await session.register("c", "");
  }),
  "Session.register (restoring a lost lease)": withSession(async (session, c) => {
    c.onAbort(() => session.close());
    await c.client.leases.revoke(session.leaseId!);
    await session.register("c", "");
  }),
  "Session.unregister": withSession((session, { onAbort }) => {
    onAbort(() => session.close());
    return session.unregister("b");
  }),
  "Session.close": withSession((session) => session.close()),
  "Session.[Symbol.asyncDispose]": withSession(dispose),
};

const lowLevel: Record<string, Run | Scenario> = {
  "KvClient.range": ({ client, signal }) => client.kv.range(keys, { signal }),
  "KvClient.put": ({ client, signal }) => client.kv.put("b", "", { signal }),
  "KvClient.delete": ({ client, signal }) => client.kv.delete(keys, { signal }),
  "KvClient.compact": denied(({ client, signal }) => client.kv.compact(1, { signal })),
  "Namespace.txn": ({ client, signal }) => client.txn({ then: [op.put("b", "")] }, { signal }),
  "LeaseClient.grant": async (c) => c.keepLease((await c.client.leases.grant(600, { signal: c.signal })).id),
  "LeaseClient.revoke": async (c) => c.client.leases.revoke(await c.grantRivalLease(), { signal: c.signal }),
  "LeaseClient.timeToLive": ({ client, signal }) => client.leases.timeToLive(1n, { signal }),
  "LeaseClient.list": asRoot(({ client, signal }) => client.leases.list({ signal })),
  "LeaseClient.keepAliveOnce": async (c) => c.client.leases.keepAliveOnce(await c.grantRivalLease()),
  "LeaseClient.keepAlive": async (c) => {
    const keepAlive = c.client.leases.keepAlive(await c.grantRivalLease());
    const ended = new Promise((resolve) => keepAlive.once("end", () => resolve(undefined)));
    keepAlive.once("renewed", () => keepAlive.stop());
    c.onAbort(() => keepAlive.stop());
    await ended;
  },
  "LeaseKeepAlive.[Symbol.asyncDispose]": async (c) =>
    dispose(c.client.leases.keepAlive(await c.grantRivalLease())),
};

const administration: Record<string, Run | Scenario> = {
  "AuthClient.status": asRoot(({ client, signal }) => client.auth.status({ signal })),
  "AuthClient.enable": denied(({ client, signal }) => client.auth.enable({ signal })),
  "AuthClient.disable": denied(({ client, signal }) => client.auth.disable({ signal })),
  "AuthClient.userAdd": denied(({ client, signal }) => client.auth.userAdd("u", "p", { signal })),
  "AuthClient.userDelete": denied(({ client, signal }) => client.auth.userDelete("u", { signal })),
  "AuthClient.userChangePassword": denied(({ client, signal }) =>
    client.auth.userChangePassword("u", "p", { signal }),
  ),
  "AuthClient.userGrantRole": denied(({ client, signal }) => client.auth.userGrantRole("u", "r", { signal })),
  "AuthClient.userRevokeRole": denied(({ client, signal }) =>
    client.auth.userRevokeRole("u", "r", { signal }),
  ),
  "AuthClient.userGet": ({ client, signal }) => client.auth.userGet("app", { signal }),
  "AuthClient.userList": asRoot(({ client, signal }) => client.auth.userList({ signal })),
  "AuthClient.roleAdd": denied(({ client, signal }) => client.auth.roleAdd("r", { signal })),
  "AuthClient.roleDelete": denied(({ client, signal }) => client.auth.roleDelete("r", { signal })),
  "AuthClient.roleGrantPermission": denied(({ client, signal }) =>
    client.auth.roleGrantPermission("r", "read", keys, { signal }),
  ),
  "AuthClient.roleRevokePermission": denied(({ client, signal }) =>
    client.auth.roleRevokePermission("r", keys, { signal }),
  ),
  "AuthClient.roleGet": ({ client, signal }) => client.auth.roleGet("app", { signal }),
  "AuthClient.roleList": asRoot(({ client, signal }) => client.auth.roleList({ signal })),
  "ClusterClient.memberList": ({ client, signal }) => client.cluster.memberList({ signal }),
  "ClusterClient.memberAdd": denied(({ client, signal }) =>
    client.cluster.memberAdd(["http://127.0.0.1:1"], { signal }),
  ),
  "ClusterClient.memberRemove": denied(({ client, signal }) => client.cluster.memberRemove(1n, { signal })),
  "ClusterClient.memberUpdate": denied(({ client, signal }) =>
    client.cluster.memberUpdate(1n, ["http://127.0.0.1:1"], { signal }),
  ),
  "ClusterClient.memberPromote": denied(({ client, signal }) => client.cluster.memberPromote(1n, { signal })),
  "QuotaClient.set": denied(({ client, signal }) => client.quotas.set("other/", { maxKeys: 1 }, { signal })),
  "QuotaClient.remove": denied(({ client, signal }) => client.quotas.remove("other/", { signal })),
  "QuotaClient.list": ({ client, signal }) => client.quotas.list({ signal }),
  "MaintenanceClient.status": asRoot(({ client, signal }) => client.maintenance.status({ signal })),
  "MaintenanceClient.timelines": ({ client, signal }) => client.maintenance.timelines({ signal }),
  "MaintenanceClient.endpointStatus": ({ client, signal }) => client.maintenance.endpointStatus({ signal }),
  "MaintenanceClient.endpointHealth": ({ client, signal }) => client.maintenance.endpointHealth({ signal }),
  "MaintenanceClient.moveLeader": denied(({ client, signal }) =>
    client.maintenance.moveLeader(1n, { signal }),
  ),
  "MaintenanceClient.alarms": asRoot(({ client, signal }) => client.maintenance.alarms({ signal })),
  "MaintenanceClient.disarm": denied(({ client, signal }) =>
    client.maintenance.disarm({ memberId: 1n, type: "noSpace" }, { signal }),
  ),
  "MaintenanceClient.hashKv": denied(({ client, signal }) => client.maintenance.hashKv(0, { signal })),
  "MaintenanceClient.defragment": denied(({ client, signal }) => client.maintenance.defragment({ signal })),
  "MaintenanceClient.snapshot": asRoot(({ client, signal }) => take(client.maintenance.snapshot({ signal }))),
  "SnapshotDownload.[Symbol.asyncIterator]": asRoot(({ client, signal }) =>
    take(client.maintenance.snapshot({ signal }), 1),
  ),
};

/** Reads the existing keys, and then one change by the rival. */
async function takeUntilSynced(c: Context, changes: AsyncIterable<{ type: string }>): Promise<void> {
  let isSynced = false;
  for await (const { type } of changes) {
    if (isSynced) return;
    isSynced = type === "synced";
    if (isSynced) c.whenIdle(() => c.rival.put("a/1", "3"));
  }
}

/** Reads the current leader, and then its absence. */
async function takeTwoLeaders(c: Context, leaders: AsyncIterable<unknown>): Promise<void> {
  for await (const leader of leaders) {
    if (leader === undefined) return;
    c.whenIdle(() => c.rival.delete(keys));
  }
}

export const scenarios = new Map<string, Scenario>(
  [namespace, following, coordination, lowLevel, administration]
    .flatMap((group) => Object.entries(group))
    .map(([name, row]) => [name, typeof row === "function" ? { run: row } : row]),
);
