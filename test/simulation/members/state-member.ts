/**
 * Fixtures for tests of a single member: a bare state machine, and a whole member on a simulated disk and
 * clock.
 */

import { type Clock, yieldToEventLoop } from "../../../src/lib/clock.ts";
import type { Fs } from "../../../src/lib/fs/fs.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { createPrng } from "../../../src/lib/prng.ts";
import { openDurableState } from "../../../src/server/bootstrap/create-state.ts";
import {
  type MemberState,
  type MemberStorage,
  openMemberStorage,
} from "../../../src/server/bootstrap/open-storage.ts";
import { defaultConfig } from "../../../src/server/config/index.ts";
import { Lessor } from "../../../src/server/lease/index.ts";
import { Store, type StoreOptions } from "../../../src/server/mvcc/index.ts";
import {
  MemberNode,
  type NodeEnvironment,
  type NodeSettings,
  type NodeStart,
  type NodeStorage,
  noPeers,
} from "../../../src/server/node/index.ts";
import { confChangeType } from "../../../src/server/raft/index.ts";
import { type Command, encodePeerUrls, StateMachine } from "../../../src/server/state/index.ts";
import { type DiskDatabase, MemoryEngine } from "../../../src/server/storage/index.ts";
import { WatchHub, watchCatchUpLimits } from "../../../src/server/watch/index.ts";

export const simIdentity = { clusterId: 0xc1n, memberId: 0x51n };

/** Creates a standalone in-memory state machine. */
export function createState(
  options: Partial<Pick<StoreOptions, "yieldControl" | "deletesPerSliceMax">> = {},
): StateMachine {
  const lessor = new Lessor();
  const engine = new MemoryEngine();
  return new StateMachine(
    new Store({ engine, leases: lessor, yieldControl: async () => {}, ...options }),
    lessor,
  );
}

/** Wraps a state machine in the form that `openMemberStorage()` expects. */
export function inMemory(state: StateMachine): MemberState {
  return { state, durable: undefined, close: async () => {} };
}

/**
 * Opens a member's state in memory, or on `database` if given. Deletes yield to the event loop after each
 * key.
 */
export async function memberStateOver(
  database: DiskDatabase | undefined,
  clock: Clock,
  onFailure: (failure: Error) => void,
): Promise<MemberState> {
  if (database === undefined) {
    return inMemory(createState({ yieldControl: () => yieldToEventLoop(clock), deletesPerSliceMax: 1 }));
  }
  return await openDurableState({
    database,
    cacheSizeBytes: 65_536,
    deletesPerSliceMax: 1,
    partBytesMax: 1,
    clock,
    onFailure,
  });
}

/** The ways in which a test's node may differ from the default. */
export interface NodeChanges
  extends Partial<NodeEnvironment & NodeStart & Pick<NodeStorage, "wal" | "snapshots">> {
  readonly settings?: Partial<NodeSettings>;
}

/** Creates a node on opened storage. By default it has no quota and no peers, and its watch hub gets no events. */
export function createSimNode(
  storage: MemberStorage,
  given: NodeChanges & Pick<NodeEnvironment, "clock" | "prng" | "newMemberId" | "onFatal">,
): MemberNode {
  const { opened, state } = storage;
  const { clock, prng, wal = opened.wal, snapshots = storage.snapshots } = given;
  // This node runs no automatic compaction, so a write near the quota must not wait for one.
  const autoCompaction = { kind: "off" } as const;
  const settings = {
    ...defaultConfig({ quotaBytes: Number.MAX_SAFE_INTEGER }),
    autoCompaction,
    ...given.settings,
  };
  const watchHub =
    given.watchHub ??
    new WatchHub({
      source: state.store.watchSource,
      clock,
      prng,
      progressIntervalMs: settings.watchProgressIntervalMs,
      catchUp: watchCatchUpLimits,
    });
  const recovered = { hardState: opened.hardState, entries: opened.entries, snapshot: opened.snapshotRecord };
  const all = {
    log: silentLogger,
    network: noPeers,
    recovered,
    bootstrap: undefined,
    initialPeers: [],
    ...given,
    watchHub,
  };
  return new MemberNode(settings, all, { ...storage, wal, committedLog: opened.wal, snapshots }, all);
}

export interface SimMember {
  readonly node: MemberNode;
  readonly state: StateMachine;
  readonly failures: Error[];
  close(): Promise<void>;
}

/**
 * Starts a single-member cluster on a simulated disk and clock, with the production data directory, WAL,
 * snapshots, Raft and state machine. `changed` overrides the defaults.
 */
export async function startMember(
  fs: Fs,
  clock: Clock,
  seed: number,
  changed: NodeChanges = {},
  database?: DiskDatabase,
): Promise<SimMember> {
  const failures: Error[] = [];
  let node: MemberNode | undefined;
  const storage = await openMemberStorage({
    fs,
    path: "/data",
    identify: async () => simIdentity,
    engine: database === undefined ? "memory" : "rocksdb",
    openState: () => memberStateOver(database, clock, (failure) => node?.fail(failure)),
    clock,
    log: silentLogger,
    segmentBytes: 16_384,
    onFailure: (failure) => node?.fail(failure),
  });
  const { identity, state, close: closeStorage } = storage;
  node = createSimNode(storage, {
    bootstrap: [
      {
        type: confChangeType.addNode,
        nodeId: identity.memberId,
        context: encodePeerUrls(["http://127.0.0.1:2380"]),
      },
    ],
    newMemberId: () => BigInt(createPrng(seed).below(0x1_0000_0000)) + 1n,
    clock,
    prng: createPrng(seed),
    onFatal: (error) => failures.push(error),
    ...changed,
    settings: {
      name: "sim",
      snapshotCount: 50,
      snapshotLogBytesMin: 40_000,
      slowApplyMs: 1_000,
      ...changed.settings,
    },
  });
  const running = node;
  await running.start();
  await running.publish(["http://127.0.0.1:2379"]);
  return {
    node: running,
    state,
    failures,
    async close() {
      await running.stop();
      await closeStorage();
    },
  };
}

/**
 * Returns a digest of the replicated state, for comparing members. It describes the state at the time of the
 * call, even if commands are applied while records on disk are being hashed.
 */
export async function digestOf(state: StateMachine, { hasCommitTimes = true } = {}): Promise<string> {
  const { store, lessor, alarms } = state;
  const hashing = store.hashKv(0);
  const view = lessor.openSnapshot();
  const leases = [...view.leases].map(
    (lease) => `${lease.id}:${lease.deadlineMs}:${[...(lessor.keysOf(lease.id) ?? [])].sort()}`,
  );
  view.close();
  // The order of leases is not replicated: after a restart, the disk engine has them in the order of its keys.
  const leasesAndAlarms = [lessor.leaseTimeMs, leases.sort().join(" "), alarms.list().length];
  const commitTimes = hasCommitTimes ? state.commitTimes.encode().toString("base64") : "";
  const revisions = [store.currentRevision, store.compactRevision];
  const { hash } = await hashing;
  return [...revisions, hash, ...leasesAndAlarms, commitTimes].join("|");
}

/** Applies a command and, like a member, treats a `RequestError` as a normal result. */
export function applyTo(state: StateMachine, command: Command): void {
  try {
    state.apply(command);
  } catch (error) {
    if (!(error instanceof Error && error.name === "RequestError")) throw error;
  }
}
