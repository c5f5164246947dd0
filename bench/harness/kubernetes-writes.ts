/** The writes of two Kubernetes clusters, second by second, for `change-log-reach.ts`. */

import { randomBytes } from "node:crypto";
import { prng } from "./disk-load.ts";
import { encodeEvent, encodeLease, encodeNode, encodePod, hashOf, type Pod } from "./kubernetes-objects.ts";

/** The value of each key that is written in one second, or undefined for a deletion. */
export type Writes = Map<string, Buffer | undefined>;

const NODES = 250;
const LEADER_LEASES = 10;
const UNSTABLE_PODS = 360;
const POD_LIFE_SECONDS = 600;
const EVENT_LIFE_SECONDS = 3_600;

/**
 * Yields the writes of 250 nodes, from the Unix time `start` on. Per second, they are about:
 *
 * - 30 renewals of the leases of nodes and leaders, and 0.8 status updates of nodes.
 * - 6 status updates of pods that keep restarting, and 3.6 updates of their events.
 * - 4.5 writes that create, schedule, start and delete half a pod, and 5 that create and delete its events.
 */
export function* objectWrites(start: number): Generator<Writes, never> {
  const unstablePods = Array.from({ length: UNSTABLE_PODS }, (_, index) => ({
    ...createPod(start),
    node: `node-${index % NODES}`,
  }));
  const planned = new Map<number, Writes>();
  const writesAt = (time: number) => planned.get(time) ?? planned.set(time, new Map()).get(time)!;
  for (let now = start; ; now++) {
    const writes = writesAt(now);
    const every = (seconds: number, count: number, write: (index: number) => void) => {
      for (let index = now % seconds; index < count; index += seconds) write(index);
    };
    const renew = (name: string) =>
      writes.set(`/registry/leases/kube-node-lease/${name}`, encodeLease(name, start, now, prng.below(1e6)));
    every(10, NODES, (index) => renew(`node-${index}`));
    every(2, LEADER_LEASES, (index) => renew(`leader-${index}`));
    every(300, NODES, (index) =>
      writes.set(`/registry/minions/node-${index}`, encodeNode(`node-${index}`, start, now)),
    );
    every(60, UNSTABLE_PODS, (index) => {
      const pod = unstablePods[index]!;
      pod.restartCount = Math.floor((now - start) / 300);
      writes.set(podKeyOf(pod), encodePod({ ...pod, reportedAt: now }));
    });
    every(100, UNSTABLE_PODS, (index) => writes.set(...eventOf(unstablePods[index]!, "BackOff", now)));
    every(2, 1, () => planPod(now, writesAt));
    planned.delete(now);
    yield writes;
  }
}

function planPod(start: number, writesAt: (time: number) => Writes): void {
  const pod = createPod(start);
  const end = start + POD_LIFE_SECONDS;
  const update = (time: number, fields: Partial<Pod>, reason?: string) => {
    writesAt(time).set(podKeyOf(pod), encodePod(Object.assign(pod, fields)));
    if (reason === undefined) return;
    const [key, value] = eventOf(pod, reason, time);
    writesAt(time).set(key, value);
    writesAt(time + EVENT_LIFE_SECONDS).set(key, undefined);
  };
  update(start, {});
  update(start + 1, { node: `node-${prng.below(NODES)}` }, "Scheduled");
  for (const [index, reason] of ["Pulled", "Created", "Started", undefined].entries())
    update(start + 2 + index, { reportedAt: start + 2 + index }, reason);
  update(end - 2, { deletedAt: end }, "Killing");
  update(end - 1, { reportedAt: end - 1 });
  writesAt(end).set(podKeyOf(pod), undefined);
}

function createPod(createdAt: number): Pod {
  const namespace = `app-${prng.below(50)}`;
  const name = `${namespace}-${hashOf(namespace).slice(0, 10)}-${prng.below(36 ** 5).toString(36)}`;
  return { name, namespace, createdAt, restartCount: 0 };
}

function podKeyOf({ namespace, name }: Pod): string {
  return `/registry/pods/${namespace}/${name}`;
}

function eventOf(pod: Pod, reason: string, now: number): [key: string, value: Buffer] {
  const name = `${pod.name}.${hashOf(pod.name + reason).slice(0, 16)}`;
  return [`/registry/events/${pod.namespace}/${name}`, encodeEvent(name, pod, reason, now)];
}

/** Yields 1% of the updates of `loadgen/kubernetes.go` at 50 writes per second. Its values are random, and have 2 to 50 KB. */
export function* randomWrites(): Generator<Writes, never> {
  const sizesBytes = [...Array(40).fill(3_500), ...Array(9).fill(12_500), 35_000];
  for (;;) {
    const object = prng.below(sizesBytes.length);
    yield new Map([[`/registry/resource/namespace/object-${object}`, randomBytes(sizesBytes[object])]]);
    yield new Map();
  }
}
