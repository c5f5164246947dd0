/**
 * A real single-member node for tests of the layers above it. Its WAL discards what it is given, and its clock stands
 * still after startup. No lease expires and no request times out, and a test does not have to stop the node.
 */

import assert from "node:assert/strict";
import { alarmAction } from "../../src/codec/index.ts";
import { SystemClock, yieldToEventLoop } from "../../src/lib/clock.ts";
import type { Fs } from "../../src/lib/fs/fs.ts";
import { silentLogger } from "../../src/lib/logger.ts";
import { type Metrics, noMetrics } from "../../src/lib/metrics/metrics.ts";
import { createPrng } from "../../src/lib/prng.ts";
import { createStatusReport } from "../../src/server/api/index.ts";
import { ChangeLog } from "../../src/server/change-log/index.ts";
import { defaultConfig } from "../../src/server/config/index.ts";
import { Lessor } from "../../src/server/lease/index.ts";
import { Store } from "../../src/server/mvcc/index.ts";
import { MemberNode, noPeers } from "../../src/server/node/index.ts";
import { confChangeType } from "../../src/server/raft/index.ts";
import {
  type Command,
  type CommitTimes,
  encodePeerUrls,
  StateMachine,
} from "../../src/server/state/index.ts";
import { DiskActivity, type Engine, MemoryEngine } from "../../src/server/storage/index.ts";
import { WatchHub, watchCatchUpLimits } from "../../src/server/watch/index.ts";
import { SimClock } from "../simulation/environment/clock.ts";
import { SimFs } from "../simulation/environment/disk.ts";

/** The node, with write access to its store and with records of what it was asked to do. */
export type TestNode = {
  readonly commitTimes: CommitTimes;
  /** The commands that were applied, apart from those that keep the leases' time or record commit times. */
  readonly commands: Command[];
  /** Number of read barriers that were requested. */
  barriers: number;
} & MemberNode;

export interface TestNodeOptions {
  readonly memberId?: bigint | undefined;
  readonly engine?: Engine;
  readonly metrics?: Metrics;
  /** Turns the change log on, with its files on this file system. */
  readonly changeLogFs?: Fs | undefined;
}

/** Resolves with a node that leads a cluster of one. */
export async function startTestNode(options: TestNodeOptions = {}): Promise<TestNode> {
  const { memberId = 0xfedc_ba98_7654_3210n, engine = new MemoryEngine(), metrics = noMetrics } = options;
  const clock = new SimClock();
  clock.defer = (fn) => void setImmediate(fn);
  const lessor = new Lessor(metrics);
  const store = new Store({ engine, leases: lessor, metrics, yieldControl: () => yieldToEventLoop(clock) });
  const state = new StateMachine(store, lessor, metrics);
  const watchHub = new WatchHub({
    source: store.watchSource,
    metrics,
    clock: new SystemClock(),
    prng: createPrng(1),
    progressIntervalMs: 600_000,
    catchUp: watchCatchUpLimits,
  });
  store.onCommit(watchHub.notify);
  const noSnapshots = () => assert.fail("a test node takes no snapshots");
  const context = encodePeerUrls(["http://127.0.0.1:2380"]);
  const node = new MemberNode(
    {
      ...defaultConfig(),
      name: "test",
      requestSizeBytesMax: 64 * 1_048_576,
      quotaBytes: Number.MAX_SAFE_INTEGER,
      // This node runs no automatic compaction, so a write near the quota must not wait for one.
      autoCompaction: { kind: "off" },
      snapshotCount: Number.POSITIVE_INFINITY,
      snapshotLogBytesMin: Number.POSITIVE_INFINITY,
    },
    {
      clock,
      prng: createPrng(1),
      log: silentLogger,
      network: noPeers,
      metrics,
      watchHub,
      newMemberId: () => 0x4dn,
      onFatal: (error) => assert.fail(error),
    },
    {
      identity: { memberId, clusterId: 0x0123_4567_89ab_cdefn },
      state,
      durable: undefined,
      committedLog: { readCommitted: async function* () {} },
      wal: {
        append: (_batch, done) => queueMicrotask(done),
        appendSnapshotRecord: noSnapshots,
        release: noSnapshots,
      },
      snapshots: { write: noSnapshots, open: noSnapshots, removeBefore: noSnapshots },
      diskActivity: new DiskActivity(),
      changeLog: new ChangeLog(state, {
        settings: {
          ...defaultConfig().changeLog,
          ...(options.changeLogFs === undefined && { retentionMs: 0 }),
        },
        paths: { member: "/", changeLog: "/changes", changeLogStart: "/changes-start" },
        fs: options.changeLogFs ?? new SimFs({ seed: 1 }),
        clock,
        log: silentLogger,
      }),
    },
    {
      recovered: { hardState: { term: 0, vote: 0n, commit: 0 }, entries: [], snapshot: undefined },
      bootstrap: [{ type: confChangeType.addNode, nodeId: memberId, context }],
      initialPeers: [],
    },
  );
  node.createStatusReport = () => createStatusReport(node, async () => "");
  let isStarted = false;
  const started = node.start().finally(() => {
    isStarted = true;
  });
  while (!isStarted) {
    await yieldToEventLoop(clock);
    clock.advance(1);
  }
  await started;
  return withRecords(node, state);
}

function withRecords(member: MemberNode, state: StateMachine): TestNode {
  const node = Object.assign(member, { commands: [] as Command[], barriers: 0 }) as TestNode;
  const apply = state.apply.bind(state);
  state.apply = (command, ...rest) => {
    if (!["leaseTick", "leaseFloat", "commitTime"].includes(command.kind)) node.commands.push(command);
    return apply(command, ...rest);
  };
  const waitForReadIndex = node.reads.waitForReadIndex.bind(node.reads);
  node.reads.waitForReadIndex = () => {
    node.barriers++;
    return waitForReadIndex();
  };
  return node;
}

/**
 * Replaces properties of the node or of a component, to show its callers a condition that a cluster of one cannot
 * reach, such as having no leader. Returns a function that undoes the change.
 */
export function stub<T extends object>(target: T, values: NoInfer<Partial<T>>): () => void {
  const before = Object.getOwnPropertyDescriptors(target);
  for (const [name, value] of Object.entries(values)) {
    Object.defineProperty(target, name, { value, configurable: true, writable: true });
  }
  return () => {
    for (const name of Object.keys(values)) Reflect.deleteProperty(target, name);
    for (const name of Object.keys(values)) {
      const descriptor = before[name];
      if (descriptor !== undefined) Object.defineProperty(target, name, descriptor);
    }
  };
}

/** Makes read barriers reject with `error`, until the returned function is called. */
export function failReads(node: TestNode, error: Error): () => void {
  return stub(node.reads, {
    waitForReadIndex: () => {
      node.barriers++;
      return Promise.reject(error);
    },
  });
}

/** Makes the next proposal fail with `error`. */
export function failNextProposal(node: MemberNode, error: Error): void {
  const fail = (): never => {
    restore();
    throw error;
  };
  const restore = stub(node.proposer, { submitCommand: fail });
}

export async function raiseAlarm(node: MemberNode, memberId: bigint, alarm: number): Promise<void> {
  await node.proposer.propose({ kind: "alarm", request: { action: alarmAction.activate, memberId, alarm } });
}
