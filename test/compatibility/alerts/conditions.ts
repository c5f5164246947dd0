/** The conditions in which etcd's alert rules are evaluated, and the alerts that each condition must cause. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import type { Cluster, Member } from "../../e2e/cluster/harness/index.ts";
import type { AlertName } from "./rules.ts";

export type Server = "etcd" | "memory" | "rocksdb";

export interface Scene {
  readonly cluster: Cluster;
  readonly leader: Member;
  readonly followers: readonly Member[];
  /** Functions that are called at the end of the test. */
  readonly cleanups: (() => Promise<unknown>)[];
}

export interface Condition {
  readonly title: string;
  readonly size: 1 | 3;
  readonly quotaBytes?: number;
  /** A program that the condition needs. */
  readonly program?: string;
  /** Brings the cluster into the condition. */
  enter?(scene: Scene): Promise<unknown> | undefined;
  /** What happens between two scrapes. */
  act(scene: Scene): Promise<unknown>;
  /** Whether the change of the gauges between the scrapes stands for half an hour. */
  readonly isTrend?: boolean;
  fires(server: Server): readonly AlertName[];
  /** Alerts that may or may not fire as a side effect. All other alerts must not fire. */
  readonly tolerated?: readonly AlertName[];
}

const MEBIBYTE = 2 ** 20;
const slow = { timeoutMs: 60_000 };
/** Alerts that a busy host can cause. The healthy conditions check that they do not fire without a reason. */
const latencyAlerts = ["GRPCRequestsSlow", "MemberCommunicationSlow"] as const;
const failedCalls = [
  "HighNumberOfFailedGRPCRequestsWarning",
  "HighNumberOfFailedGRPCRequestsCritical",
] as const;

/** Writes, reads, renews a lease and watches, as healthy clients do. */
async function useNormally({ leader }: Scene): Promise<void> {
  const { client } = leader.admin;
  const watcher = client.watch("small");
  await once(watcher, "created");
  const lease = await client.leases.grant(60);
  for (let i = 0; i < 200; i++) {
    await client.kv.put("small", String(i), slow);
    await client.kv.range("small");
  }
  await client.leases.revoke(lease.id);
  watcher.cancel();
  await sleep(1_000);
}

/** Writes `count` keys with incompressible values of a mebibyte. */
async function putLarge({ leader }: Scene, prefix: string, count: number): Promise<void> {
  for (let i = 0; i < count; i++)
    await leader.admin.client.kv.put(`${prefix}${i}`, randomBytes(MEBIBYTE), slow);
}

/** Writes 128 small keys. Their bookkeeping takes more space than their content. */
function putSmall({ leader }: Scene): Promise<Response> {
  const put = () => ({
    request_put: { key: randomBytes(12).toString("base64"), value: btoa("sixteen bytes...") },
  });
  const body = JSON.stringify({ success: Array.from({ length: 128 }, put) });
  return fetch(`http://${leader.endpoint}/v3/kv/txn`, { method: "POST", body });
}

/** Delays the system calls with which a member makes data durable, using strace. */
async function slowDownDisk({ leader, cluster, cleanups }: Scene): Promise<void> {
  // MetaStore's log is opened with O_DSYNC, so its writes are its syncs.
  const calls = cluster.kind === "etcd" ? "fsync,fdatasync" : "fsync,fdatasync,pwrite64,pwritev";
  const args = ["-f", "-o", "/dev/null", "-e", `trace=${calls}`, "-e", `inject=${calls}:delay_enter=1100000`];
  const strace = spawn("strace", [...args, "-p", String(leader.process.pid)], {
    stdio: ["ignore", "ignore", "pipe"],
  });
  const exited = once(strace, "close");
  cleanups.push(async () => {
    strace.kill();
    await exited;
  });
  assert.match(String(await once(strace.stderr, "data")), /attached/);
  strace.stderr.resume();
}

export const conditions: readonly Condition[] = [
  { title: "a healthy cluster serves clients", size: 3, act: useNormally, fires: () => [] },
  {
    title: "a healthy store has twice as much history as its 110 MiB of current values",
    size: 1,
    quotaBytes: 600 * MEBIBYTE,
    async enter(scene) {
      for (let round = 0; round < 3; round++) await putLarge(scene, "large/", 110);
    },
    act: useNormally,
    fires: () => [],
  },
  {
    title: "two thirds of a store of 330 MiB have been compacted away, but not defragmented",
    size: 1,
    quotaBytes: 600 * MEBIBYTE,
    async enter(scene) {
      for (let round = 0; round < 3; round++) await putLarge(scene, "large/", 110);
      const { kv } = scene.leader.admin.client;
      await kv.compact((await kv.put("small", "")).header.revision, { ...slow, physical: true });
    },
    act: useNormally,
    // MetaStore needs no defragmentation to get the space back.
    fires: (server) => (server === "etcd" ? ["DatabaseHighFragmentationRatio"] : []),
  },
  {
    title: "small keys have filled the quota",
    size: 1,
    quotaBytes: 10_000_000,
    async enter(scene) {
      while (!(await (await putSmall(scene)).text()).includes("database space exceeded"));
    },
    act: () => sleep(1_000),
    fires: () => ["DatabaseQuotaLowSpace"],
    tolerated: ["ExcessiveDatabaseGrowth"],
  },
  {
    title: "the store grows by a fifth of its quota in half an hour",
    size: 1,
    quotaBytes: 50 * MEBIBYTE,
    act: (scene) => putLarge(scene, `${performance.now()}/`, 10).then(() => sleep(1_000)),
    isTrend: true,
    fires: () => ["ExcessiveDatabaseGrowth"],
    tolerated: ["GRPCRequestsSlow", "HighCommitDurations"],
  },
  {
    title: "a follower has exited",
    size: 3,
    enter: ({ followers }) => followers[0]?.kill(),
    act: useNormally,
    fires: () => ["MembersDown"],
    tolerated: latencyAlerts,
  },
  {
    title: "a follower is cut off from its peers but can be scraped",
    size: 3,
    enter: ({ cluster, followers }) =>
      void cluster.links.split([followers[0]!.name], cluster.names, { kind: "reset" }),
    act: useNormally,
    // The first half of MembersDown hides the failed messages as long as the series `up` exists.
    fires: () => ["NoLeader"],
    tolerated: latencyAlerts,
  },
  {
    title: "two of three members have exited while clients write",
    size: 3,
    async enter({ followers }) {
      await Promise.all(followers.map((member) => member.kill()));
    },
    act({ leader }) {
      const put = () =>
        fetch(`http://${leader.endpoint}/v3/kv/put`, { method: "POST", body: '{"key":"YQ=="}' });
      return Promise.all(Array.from({ length: 200 }, async () => (await put()).text()));
    },
    fires: () => [
      "MembersDown",
      "InsufficientMembers",
      "NoLeader",
      "HighNumberOfFailedProposals",
      "GRPCRequestsSlow",
      ...failedCalls,
    ],
  },
  {
    title: "the leader keeps changing",
    size: 3,
    async act({ cluster }) {
      const leader = await cluster.waitForLeader();
      await leader.admin.moveLeader(cluster.members.find((member) => member !== leader)!.id!);
      await sleep(1_000);
    },
    fires: () => ["HighNumberOfLeaderChanges"],
    tolerated: latencyAlerts,
  },
  {
    title: "a round trip between the members takes 400 ms",
    size: 3,
    enter: ({ cluster }) =>
      void cluster.links.set(cluster.names, cluster.names, {
        kind: "slow",
        delayMs: 200,
        jitterMs: 0,
        bytesPerSecond: 1e9,
      }),
    act: ({ leader }) => leader.admin.client.kv.put("small", "", slow).then(() => sleep(5_000)),
    fires: () => ["MemberCommunicationSlow", "GRPCRequestsSlow"],
  },
  {
    title: "the disk takes more than a second for each sync",
    size: 1,
    program: "strace",
    enter: slowDownDisk,
    async act({ leader }) {
      for (let i = 0; i < 3; i++) await leader.admin.client.kv.put("small", "", slow);
    },
    fires: () => [
      "HighFsyncDurationsWarning",
      "HighFsyncDurationsCritical",
      "HighCommitDurations",
      "GRPCRequestsSlow",
    ],
  },
];
