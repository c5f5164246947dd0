import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import type { UndoError } from "../../../../src/history/index.ts";
import { loadDecoder } from "../../../../src/kubernetes/object.ts";
import type { ByteString } from "../../../../src/lib/bytes.ts";
import {
  type ControllerManagerNeed,
  Journal,
  listsInMemory,
  Plan,
  type Step,
} from "../../../../src/plan/index.ts";
import {
  apply,
  type Clearance,
  ControllerPause,
  checkControllerManager,
  limitToConfirmed,
} from "../../../../src/undo/index.ts";
import type { CheckOptions, Time } from "../../../../src/undo/kube-policy/controller-manager.ts";
import { MemoryStore, timeAt } from "../fixture.ts";

const prefix = "/registry/" as ByteString;
const LEASE = "leases/kube-system/kube-controller-manager";
const HOUR = 3_600;
const stop = new AbortController().signal;
const marked = { deletionTimestamp: "2026-01-01T00:00:00Z" };

const objectOf = (uid: string, metadata = {}, fields = {}) =>
  JSON.stringify({ apiVersion: "v1", kind: "Thing", metadata: { name: uid, uid, ...metadata }, ...fields });
const inState =
  (state: string) =>
  ({ problem }: UndoError) =>
    problem.kind === "controllerManager" && problem.state === state;

/** A store with virtual time, and a manager that follows client-go's election and is started again when it exits. */
class Cluster extends MemoryStore implements Time {
  isManagerStarted = true;
  /** True while the controllers run. */
  isLeading = false;
  processNumber = 1;
  managerSkewSeconds = 0;
  leaseDurationSeconds = 15;
  readonly sleepers = new Map<() => void, number>();
  #observed = { text: "", second: 0 };
  #renewedSecond = 0;

  nowMs = () => 1_000 * this.second;
  wallMs = () => timeAt(this.second).getTime();
  sleep = (delayMs: number, signal: AbortSignal) =>
    new Promise<void>((resolve) => {
      this.sleepers.set(resolve, this.nowMs() + delayMs);
      AbortSignal.any([signal]).addEventListener("abort", () => resolve());
    });

  async advance(seconds: number): Promise<void> {
    for (const end = this.second + seconds; this.second < end;) {
      this.second += 0.5;
      if (this.isManagerStarted && this.second % 2 === 0) await this.#elect();
      for (const [wake, atMs] of this.sleepers)
        if (atMs <= this.nowMs() && this.sleepers.delete(wake)) wake();
      await setImmediate();
    }
  }

  async finish<T>(work: Promise<T>): Promise<T> {
    const isDone = Promise.allSettled([work]).then(() => true);
    while (!(await Promise.race([isDone, setImmediate(false)]))) await this.advance(0.5);
    return work;
  }

  async put(path: string, value: string | undefined): Promise<number> {
    const key = (prefix + path) as ByteString;
    const [{ modRevision = 0 } = {}] = await this.get([key]);
    await this.commit([{ key, modRevision, after: value as ByteString }], { note: "" });
    return this.revision;
  }

  exitManager(): void {
    this.isLeading = false;
    this.processNumber++;
    this.#observed = { text: "", second: 0 };
  }

  async #elect(): Promise<void> {
    const text = this.state()[prefix + LEASE] ?? "{}";
    const { spec = {} } = JSON.parse(text);
    if (text !== this.#observed.text) this.#observed = { text, second: this.second };
    const holderIdentity = `host_${this.processNumber}`;
    const isOwn = spec.holderIdentity === holderIdentity;
    if (!isOwn && spec.holderIdentity && this.second < this.#observed.second + spec.leaseDurationSeconds) {
      if (this.isLeading && this.second > this.#renewedSecond + this.leaseDurationSeconds) this.exitManager();
      return;
    }
    const renewTime = timeAt(this.second + this.managerSkewSeconds).toISOString();
    const acquireTime = isOwn ? spec.acquireTime : renewTime;
    const { leaseDurationSeconds } = this;
    await this.put(
      LEASE,
      objectOf("lease", {}, { spec: { holderIdentity, leaseDurationSeconds, acquireTime, renewTime } }),
    );
    this.isLeading = true;
    this.#renewedSecond = this.second;
  }
}

describe("undo under Kubernetes' controller manager", () => {
  let cluster: Cluster;
  const need: ControllerManagerNeed = { prefix };

  async function start(settings: Partial<Cluster> = {}): Promise<void> {
    cluster = Object.assign(new Cluster(), settings);
    await cluster.advance(10);
  }
  const restart = () => {
    cluster.exitManager();
    return cluster.advance(20);
  };
  const check = (options: Partial<CheckOptions> = {}) =>
    cluster.finish(checkControllerManager(cluster, need, { stop, time: cluster, ...options }));
  async function paused(): Promise<ControllerPause> {
    const pause = new ControllerPause(cluster, prefix, cluster);
    await cluster.finish(pause.begin(() => undefined));
    return pause;
  }
  const step = (path: string, after: string, before?: string, modRevision = 0) =>
    ({ key: prefix + path, action: before ? "overwrite" : "create", after, before, modRevision }) as Step;
  const creations = (count: number) =>
    Array.from({ length: count }, (_, index) => step(`things/shop/${index}`, objectOf(`${index}`)));
  function planOf(steps: readonly Step[]): Plan {
    const plan = new Plan(listsInMemory(2 ** 24), { clusterId: "1", timelineId: "t1", revision: 1 });
    plan.controllerManager = need;
    plan.isUndo = true;
    return plan.withSteps(steps);
  }
  const write = (steps: readonly Step[], controllerManager?: Clearance) =>
    apply(cluster, new Journal(planOf(steps)), {
      note: "",
      retryMs: 0,
      stop,
      controllerManager,
    });
  const things = () =>
    Object.entries(cluster.state()).flatMap(([key, value]) => (key.includes("/things/") ? [value] : []));

  before(loadDecoder);
  beforeEach(() => start());

  describe("the check", () => {
    for (const managerSkewSeconds of [0, HOUR, -HOUR]) {
      it(`accepts a stopped manager, but not a running or restarted one, if the manager's clock is off by ${managerSkewSeconds} s`, async () => {
        await start({ managerSkewSeconds });
        await assert.rejects(check(), inState("running"));
        await restart();
        await assert.rejects(check(), inState("running"));
        cluster.isManagerStarted = false;
        await write(creations(300), await check());
        assert.equal(things().length, 300);
      });
    }

    it("waits for the leader's exit after a user has taken the Lease with kubectl", async () => {
      await cluster.put(
        LEASE,
        objectOf("lease", {}, { spec: { holderIdentity: "undo", leaseDurationSeconds: 600 } }),
      );
      await check({ prefersPause: true });
      assert.equal(cluster.isLeading, false);
      assert.ok(cluster.second < 60);
    });

    it("does not take a crashed leader for stopped if another instance takes over", async () => {
      cluster.exitManager();
      await assert.rejects(check(), inState("running"));
    });

    for (const path of ["secrets/kube-system/k3s-serving", "minions/host"]) {
      it(`offers no pause if ${path} shows k3s`, async () => {
        await cluster.put(path, "v1.34.1+k3s1");
        await assert.rejects(check({ prefersPause: true }), inState("embedded"));
      });
    }
  });

  describe("the writer", () => {
    it("needs the user's confirmation if the Lease is missing or encrypted", async () => {
      for (const value of [undefined, "k8s:enc:aescbc:v1:key:bytes"]) {
        await cluster.put(LEASE, value);
        await assert.rejects(write(creations(1)), inState("unreadable"));
      }
      assert.deepEqual(things(), []);
      await write(creations(1), "confirmed");
      assert.equal(things().length, 1);
    });

    it("writes nothing once a stopped manager has started", async () => {
      cluster.isManagerStarted = false;
      const clearance = await check();
      cluster.isManagerStarted = true;
      await restart();
      await assert.rejects(write(creations(1), clearance), inState("lost"));
      assert.deepEqual(things(), []);
    });

    it("restores objects whose deletion has progressed, but not over a new object or for an erased volume", async () => {
      const volume = { kind: "PersistentVolume", spec: { persistentVolumeReclaimPolicy: "Delete" } };
      const later = {
        gone: undefined,
        held: objectOf("held", { ...marked, finalizers: [] }),
        replaced: objectOf("new", marked),
        erased: undefined,
      };
      const steps = [];
      for (const [name, value] of Object.entries(later)) {
        const before = objectOf(name, marked, name === "erased" ? volume : {});
        steps.push(
          step(`things/${name}`, objectOf(name), before, await cluster.put(`things/${name}`, before)),
        );
        await cluster.put(`things/${name}`, value);
      }
      await write(steps, "confirmed");
      assert.deepEqual(things(), [objectOf("gone"), objectOf("held"), later.replaced]);
    });
  });

  describe("the pause", () => {
    for (const leaseDurationSeconds of [15, 137]) {
      it(`keeps a manager with a Lease of ${leaseDurationSeconds} s stopped until it is released`, async () => {
        await start({ leaseDurationSeconds });
        const pause = await paused();
        assert.equal(cluster.isLeading, false);
        await cluster.advance(200);
        await write(creations(300), pause);
        assert.deepEqual([cluster.isLeading, things().length], [false, 300]);
        await pause.release();
        await cluster.advance(2);
        assert.equal(cluster.isLeading, true);
      });
    }

    it("ends by itself if its process is suspended, which then writes nothing", async () => {
      const pause = await paused();
      cluster.sleepers.clear();
      await cluster.advance(35);
      assert.equal(cluster.isLeading, true);
      const { revision } = cluster;
      await assert.rejects(write(creations(1), pause), inState("lost"));
      await pause.release();
      assert.equal(cluster.revision, revision);
    });

    it("invalidates a transaction that arrives after the Lease has expired", async () => {
      const late = (await paused()).commit(async (guard) => {
        await cluster.advance(35);
        return cluster.commit(creations(1), { note: "" }, guard);
      });
      await assert.rejects(late, inState("lost"));
      assert.deepEqual(things(), []);
    });

    it("leaves the manager running if it is cancelled before the leader has exited", async () => {
      const pause = new ControllerPause(cluster, prefix, cluster);
      const begun = assert.rejects(pause.begin(() => undefined));
      await cluster.advance(4);
      await pause.release();
      await cluster.finish(begun);
      await cluster.advance(30);
      assert.deepEqual([cluster.isLeading, cluster.processNumber], [true, 1]);
      await assert.rejects(check(), inState("running"));
    });

    it("can be taken over only after its process was killed", async () => {
      await paused();
      await assert.rejects(check({ prefersPause: true }), inState("paused"));
      cluster.sleepers.clear();
      await assert.rejects(check({ prefersPause: true }), inState("running"));
      await write(creations(1), await paused());
      assert.equal(things().length, 1);
    });
  });

  describe("the plan that is made again", () => {
    const ownedBy = (uid: string) => ({ ownerReferences: [{ uid }] });

    it("adds what the confirmed deletions took along, and no other deletion", async () => {
      const roots = [
        step("namespaces/shop", objectOf("shop"), objectOf("shop", marked), 5),
        step("apiextensions.k8s.io/customresourcedefinitions/dbs.example.com", objectOf("crd")),
      ];
      const along = [
        step("configmaps/shop/a", objectOf("a")),
        step("configmaps/bank/grandchild", objectOf("grandchild", ownedBy("set"))),
        step("statefulsets/bank/set", objectOf("set", ownedBy("db"))),
        step("example.com/dbs/bank/db", objectOf("db")),
      ];
      const unrelated = step("configmaps/bank/other", objectOf("other"));
      const { plan, ...counts } = await limitToConfirmed(
        planOf([...roots, unrelated, ...along]),
        planOf(roots),
      );
      assert.deepEqual([...plan], [...planOf([...roots, ...along])]);
      assert.deepEqual(counts, { addedCount: 4, leftOutCount: 1 });
    });

    it("adds an encrypted Secret only if a likely owner in its namespace was deleted", async () => {
      const roots = [
        step("example.com/dbs/bank/db", objectOf("db")),
        step("configmaps/shop/a", objectOf("a")),
      ];
      const secretIn = (namespace: string) => step(`secrets/${namespace}/s`, "k8s:enc:aescbc:v1:key1:data");
      const { plan } = await limitToConfirmed(
        planOf([...roots, secretIn("bank"), secretIn("shop")]),
        planOf(roots),
      );
      assert.deepEqual([...plan], [...planOf([...roots, secretIn("bank")])]);
    });

    it("overwrites a new status, but not an edit that the user has not seen", async () => {
      const stepsAt = async (status: number, spec: number) => {
        const steps = [];
        for (const [name, fields] of Object.entries({ a: { status }, b: { spec } })) {
          const before = objectOf(name, {}, fields);
          steps.push(
            step(`things/${name}`, objectOf(name), before, await cluster.put(`things/${name}`, before)),
          );
        }
        return planOf(steps);
      };
      const confirmed = await stepsAt(1, 1);
      await write([...(await limitToConfirmed(await stepsAt(2, 2), confirmed)).plan], "confirmed");
      assert.deepEqual(things(), [objectOf("a"), objectOf("b", {}, { spec: 2 })]);
    });
  });
});
