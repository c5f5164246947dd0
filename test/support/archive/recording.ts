/** Records an archive stream of scripted members in memory, and replays it. */

import type { ArchivedEntry, BaseStart, FollowPosition } from "../../../src/codec/index.ts";
import { SystemClock } from "../../../src/lib/clock.ts";
import {
  type ArchiveRecord,
  type ReplayedState,
  type ReplayOptions,
  type ReplaySource,
  type ReplayTarget,
  replayArchive,
} from "../../../src/server/backup/replay/replay-archive.ts";
import type { ArchiveReader, MemberNode } from "../../../src/server/node/index.ts";
import type { StateMachine } from "../../../src/server/state/index.ts";
import { later, ScriptedCluster, type StartChanges } from "../../simulation/members/scripted-cluster.ts";
import { digestOf } from "../../simulation/members/state-member.ts";

/** One chain: a base, and everything that has followed it on any member. */
export class Recording {
  start: BaseStart | undefined;
  base: Uint8Array[] = [];
  readonly records: ArchiveRecord[] = [];
  position: FollowPosition | undefined;
  /** The error that ended the last stream, or undefined while a stream is open. */
  ended: Error | undefined;
  /** While this promise is pending, the recording reads no further event. */
  stall: Promise<void> | undefined;
  #reader: ArchiveReader | undefined;

  /** Follows `node` until the stream ends. Never rejects. */
  async follow(node: MemberNode, checkpointIntervalMs = 200): Promise<Error> {
    this.disconnect();
    this.ended = undefined;
    const reader = node.archiveFeed.open({ position: this.position, checkpointIntervalMs });
    this.#reader = reader;
    try {
      const base = await reader.begin();
      if (base !== undefined) {
        const bytes: Uint8Array[] = [];
        try {
          for await (const piece of base.bytes) bytes.push(Buffer.from(piece));
        } finally {
          base.close();
        }
        reader.assertServing();
        [this.start, this.base, this.position] = [base.start, bytes, base.start.position];
      }
      for (;;) {
        await this.stall;
        const event = await reader.next();
        reader.assertServing();
        if (event.kind === "entries") this.position = event.position;
        this.records.push(event as ArchiveRecord);
      }
    } catch (error) {
      if (this.#reader === reader) this.ended = error as Error;
      void reader.close().catch(() => undefined);
      return error as Error;
    }
  }

  disconnect(): void {
    this.ended ??= new Error("disconnected");
    this.#reader?.fail(this.ended);
    this.#reader = undefined;
  }

  get entries(): ArchivedEntry[] {
    return this.records.flatMap((record) => (record.kind === "entries" ? record.entries : []));
  }

  /** Whether the last record is a checkpoint at the member's applied index. */
  hasCaughtUpWith(node: MemberNode): boolean {
    const last = this.records.at(-1);
    return last?.kind === "checkpoint" && last.index === node.appliedIndex;
  }

  /** Returns the chain up to an index. */
  source(lastIndex = Number.POSITIVE_INFINITY): ReplaySource {
    const records = this.records.flatMap((record): ArchiveRecord[] => {
      if (record.kind === "checkpoint") return record.index <= lastIndex ? [record] : [];
      return [{ kind: "entries", entries: record.entries.filter(({ index }) => index <= lastIndex) }];
    });
    return {
      name: "the chain",
      base: later(this.base),
      baseTimeMs: this.start!.timeMs,
      records: each(records),
    };
  }
}

export async function* each<T>(items: Iterable<T>): AsyncGenerator<T> {
  yield* items;
}

/** Replays in memory, unless `options` says otherwise. */
export function replay<Result>(
  source: ReplaySource,
  target: ReplayTarget,
  use: (replayed: ReplayedState) => Result | Promise<Result>,
  options: Partial<ReplayOptions> = {},
): Promise<Result> {
  const defaults = { clock: new SystemClock(), scratchParent: "/nonexistent" };
  return replayArchive({ ...defaults, source, target, ...options }, async (replayed) => await use(replayed));
}

/** Describes everything that a state machine replicates, except the key that signs tokens. */
export async function describeState(state: StateMachine): Promise<object> {
  const { finishedCompactRevision: _, intactRevision: __, auth: ___, ...meta } = state.meta();
  const { users } = state.authorizer;
  const accounts = users.userNames().map((name) => users.user(name));
  const auth = [users.isEnabled, users.revision, accounts, users.roleNames()];
  const described = structuredClone({ ...meta, auth, index: state.appliedIndex });
  // A member on RocksDB has its leases in another order after a restart.
  const digest = (await digestOf(state)).split("|").map((part) => part.split(" ").sort().join(" "));
  return { ...described, digest };
}

/** Starts a cluster that runs at the newest cluster version. */
export async function startCluster(
  size: number,
  changes: StartChanges & { readonly hasDatabase?: boolean } = {},
): Promise<ScriptedCluster> {
  const cluster = new ScriptedCluster([1n, 2n, 3n].slice(0, size), () => changes);
  cluster.stepMs = 10;
  await cluster.begin();
  await cluster.settle(cluster.leader.node.publish(["http://127.0.0.1:2379"]));
  cluster.leader.node.versionUpgrade.proposeIfSupported();
  await cluster.pass(200);
  return cluster;
}
