// Runs the smoke test on a test cluster with authentication, and then injects each kind of fault.
import assert from "node:assert/strict";
import { once } from "node:events";
import * as library from "metastore-kv";
import { startCluster } from "metastore-kv/testing";
import { smoke } from "./smoke.js";

const cluster = await startCluster({ members: 3 });
const { auth } = cluster.connect({ timeoutMs: 60_000 });
await auth.userAdd("root", "secret");
await auth.userGrantRole("root", "root");
await auth.enable();
const connect = () => cluster.connect({ user: { name: "root", password: "secret" }, timeoutMs: 60_000 });
const client = connect();
console.log(await smoke(library, client));

const expiring = await client.lock("expiring", { ttl: 600 });
const lost = once(expiring.signal, "abort");
await cluster.expireLease(expiring);
await lost;

const holder = connect();
const held = await holder.lock("partitioned", { ttl: 3 });
const reconnect = await cluster.cutOff(holder);
await client.lock("partitioned", { ttl: 600 });
assert.ok(held.signal.aborted);
await reconnect();

const leader = await cluster.leader();
await leader.kill();
await leader.restart();
await holder.ready();
await cluster.close();
