// Tests two instances of the service against a cluster that runs inside this process.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { test } from "node:test";
import { startCluster } from "metastore-kv/testing";
import { runService } from "./service.ts";

test("a standby instance takes over with the current configuration when the leader stops", async () => {
  await using cluster = await startCluster({ members: 3 });
  const [admin, clientA, clientB] = [cluster.connect(), cluster.connect(), cluster.connect()];
  const elected = new EventEmitter();
  const start = (client: typeof admin, name: string) =>
    runService(client, name, `http://${name}:8080`, (leader, config) => {
      elected.emit(name, config);
      return once(leader.signal, "abort");
    });

  const stoppedA = start(clientA, "a");
  const [configA] = await once(elected, "a");
  assert.deepEqual((await admin.get("services/api/a"))?.json(), { url: "http://a:8080" });

  await Promise.all([once(configA, "change"), admin.put("config/replicas", "3")]);
  assert.equal(configA.get("replicas"), 3);

  const stoppedB = start(clientB, "b");
  const [[configB]] = await Promise.all([once(elected, "b"), clientA.close(), stoppedA]);
  assert.equal(configB.get("replicas"), 3);
  assert.equal((await admin.election("api-leader").leader())?.value, "b");
  assert.equal(await admin.get("services/api/a"), undefined);

  await Promise.all([clientB.close(), stoppedB]);
});
