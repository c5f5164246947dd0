import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { checkBuild, prefixEnd, RawClient, ServerProcess } from "../../../support/harness/index.ts";
import { until } from "../../../support/harness/polling.ts";
import { metastoreCommand, Program } from "../../../support/harness/program.ts";
import { skipIf } from "../../../support/harness/skip.ts";
import { ControlPlane, missingControlPlane } from "./control-plane.ts";
import { PODS, podTemplate, Workload } from "./workload.ts";

const EVENTS = "/api/v1/namespaces/default/events";
const EVENT_KEYS = "/registry/events/";
const POD_KEYS = "/registry/pods/";
const REPLICAS = 10;
const REJECTED_EVENTS = 100;

const event = {
  metadata: { generateName: "flood-" },
  involvedObject: { kind: "Pod", namespace: "default", name: "noisy" },
  message: "x".repeat(1_000),
};
const pod = { metadata: { generateName: "extra-" }, spec: podTemplate("extra").spec };

describe("Kubernetes on a store with a prefix quota", function () {
  this.timeout(300_000);
  let folder: string | undefined;
  let store: ServerProcess;
  let client: RawClient;
  let plane: ControlPlane;
  let workload: Workload;

  async function metastore(...args: string[]): Promise<string> {
    const program = new Program(metastoreCommand([...args, "--endpoints", store.endpoint]));
    await program.succeed();
    return program.stdout;
  }

  /** Tries to create an object, and returns true if the quota of `prefix` rejects it. */
  async function isRejected(path: string, object: object, prefix: string): Promise<boolean> {
    const { status, text } = await plane.apiServer.call("POST", path, object);
    if (status === 201 || text.includes("too many requests")) return false;
    assert.ok(text.includes("quota") && text.includes(prefix), `status ${status}: ${text}`);
    return true;
  }

  const countKeys = (prefix: string): Promise<number> => client.count(prefix, prefixEnd(prefix));

  async function assertHealthy(): Promise<void> {
    await plane.apiServer.expect("GET", "/readyz");
    assert.doesNotMatch(await metastore("alarm", "list"), /NOSPACE/);
  }

  before(async function () {
    skipIf(this, missingControlPlane());
    checkBuild();
    folder = mkdtempSync(join(tmpdir(), "metastore-kubernetes-quotas-"));
    store = await ServerProcess.start({ kind: "metastore", folder });
    client = new RawClient(store.endpoint);
    // A compaction would take a prefix back below its history limit.
    plane = await ControlPlane.start(folder, store.endpoint, { "etcd-compaction-interval": 0 });
    workload = new Workload(plane);
    await workload.createNodes(2);
  });

  after(async () => {
    client?.close();
    await plane?.stop();
    await store?.kill();
    if (folder !== undefined) rmSync(folder, { recursive: true, force: true });
  });

  for (const limit of ["--max-keys=50", "--max-bytes=50KiB", "--max-history=400KiB"]) {
    it(`creates and deletes pods while the events are at ${limit}`, async () => {
      const isEventRejected = (): Promise<boolean> => isRejected(EVENTS, event, EVENT_KEYS);
      await metastore("quota", "set", EVENT_KEYS, limit);
      await until(isEventRejected);
      const [events, leases] = [await countKeys(`${EVENT_KEYS}default/flood-`), await client.leases()];
      assert.ok(events > 0, "the quota rejected the first event");

      await workload.createPods(REPLICAS);
      assert.equal(await countKeys(POD_KEYS), REPLICAS);
      await workload.deletePods();
      assert.equal(await countKeys(POD_KEYS), 0);

      for (let i = 0; i < REJECTED_EVENTS; i++) assert.ok(await isEventRejected());
      assert.equal(await countKeys(`${EVENT_KEYS}default/flood-`), events);
      // kube-apiserver grants the lease before it writes an event, but shares each lease among many events.
      const granted = (await client.leases()).size - leases.size;
      assert.ok(granted < REJECTED_EVENTS / 10, `the rejected events left ${granted} leases`);
      await assertHealthy();

      await plane.apiServer.expect("DELETE", EVENTS);
      assert.equal(await countKeys(`${EVENT_KEYS}default/flood-`), 0);
      await metastore("quota", "remove", EVENT_KEYS);
      await plane.apiServer.expect("POST", EVENTS, event);
    });
  }

  // Kubernetes adds a deletion timestamp to a pod before it deletes the pod, so a deletion starts with a put.
  for (const limit of ["--max-keys=15", "--max-bytes=60KiB", "--max-keys=1"]) {
    it(`deletes pods while the pods are at ${limit}`, async () => {
      await workload.createPods(REPLICAS);
      await metastore("quota", "set", POD_KEYS, limit);
      await until(() => isRejected(PODS, pod, POD_KEYS));

      await plane.apiServer.expect("DELETE", `${PODS}?labelSelector=!app`);
      await workload.deletePods();
      assert.equal(await countKeys(POD_KEYS), 0);
      await assertHealthy();
      await metastore("quota", "remove", POD_KEYS);
    });
  }

  for (const limit of ["--max-bytes=1KiB", "--max-history=1KiB"]) {
    it(`cannot delete pods that are far above ${limit} until the quota is removed`, async () => {
      await workload.createPods(REPLICAS);
      await metastore("quota", "set", POD_KEYS, limit);
      for (const query of ["", "?gracePeriodSeconds=0"]) {
        const { status, text } = await plane.apiServer.call("DELETE", `${PODS}${query}`);
        assert.ok(status === 500 && text.includes(POD_KEYS), `status ${status}: ${text}`);
      }
      assert.equal(await countKeys(POD_KEYS), REPLICAS);

      await metastore("quota", "remove", POD_KEYS);
      await workload.deletePods();
      assert.equal(await countKeys(POD_KEYS), 0);
    });
  }
});
