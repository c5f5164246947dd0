import { alarmAction, alarmType } from "../../../codec/index.ts";
import type { Clock, Timer } from "../../../lib/clock.ts";
import { RequestError, StorageFailure } from "../../../lib/errors.ts";
import type { Log } from "../../../lib/logger.ts";
import { memberItself } from "../../auth/index.ts";
import type { ContentHash } from "../../mvcc/index.ts";
import type { ServerNode } from "../types.ts";

/** Time for another member to go over all that it holds: who takes longer is not compared. */
const HASH_MS_MAX = 300_000;
/** The same while a member waits to serve. */
const START_HASH_MS_MAX = 10_000;
const RETRY_MS = 100;

type ComparedNode = Pick<
  ServerNode,
  "memberId" | "leaderId" | "kv" | "alarms" | "members" | "readBarrier" | "propose"
> & {
  /** HashKV of another member, once it has applied what was committed when it was asked. */
  hashOf(member: bigint, revision: number, timeoutMs: number): Promise<ContentHash>;
};

interface Compared {
  readonly member: bigint;
  readonly hash: number;
}

/**
 * On the leader: compares what the members hold. Those that differ from most of them get the CORRUPT alarm, which stops all writes
 * until somebody has looked; where no hash is that of most members, the alarm is the cluster's (member 0), as with etcd.
 */
export class CorruptionCheck {
  readonly #node: ComparedNode;
  readonly #clock: Clock;
  readonly #log: Log;
  #timers: Timer[] = [];
  #isComparing = false;
  /** The compaction after which all members were found alike. */
  #checkedCompaction = 0;

  constructor(node: ComparedNode, clock: Clock, log: Log) {
    this.#node = node;
    this.#clock = clock;
    this.#log = log;
  }

  /** Each of the two in milliseconds; 0: not at all. */
  start({ contentMs, compactionMs }: { readonly contentMs: number; readonly compactionMs: number }): void {
    const every = (ms: number, check: () => Promise<void>): void => {
      if (ms > 0) this.#timers.push(this.#clock.every(ms, () => void this.#runExclusively(check)));
    };
    every(contentMs, () => this.compareContent());
    every(compactionMs, () => this.compareCompaction());
  }

  stop(): void {
    for (const timer of this.#timers) timer.cancel();
    this.#timers = [];
  }

  async #runExclusively(check: () => Promise<void>): Promise<void> {
    const { leaderId, memberId } = this.#node;
    if (this.#isComparing || leaderId !== memberId) return;
    this.#isComparing = true;
    try {
      await check();
    } catch (error) {
      // No quorum, or a compaction that went further meanwhile: the next time will do.
      this.#log.warn("members could not be compared", { error });
    } finally {
      this.#isComparing = false;
    }
  }

  /** Everything as it is now. */
  async compareContent(): Promise<void> {
    await this.#node.readBarrier();
    await this.#compare(this.#node.kv.currentRevision);
    this.#log.info("finished peer corruption check");
  }

  /** What is left of the history up to the last compaction: once for each of them. */
  async compareCompaction(): Promise<void> {
    const { compactRevision } = this.#node.kv;
    if (compactRevision <= this.#checkedCompaction) return;
    if (await this.#compare(compactRevision)) this.#checkedCompaction = compactRevision;
    this.#log.info("finished compaction hash check", { compactRevision });
  }

  /** For a member that is about to serve, whoever leads: throws StorageFailure when it holds something else than most. */
  async assertMatchesPeers(): Promise<void> {
    const { memberId, kv } = this.#node;
    const { revision, compared, memberCount } = await this.#retryUntilDone(async () => {
      await this.#node.readBarrier();
      const { currentRevision } = kv;
      return { revision: currentRevision, ...(await this.#hashes(currentRevision, START_HASH_MS_MAX)) };
    });
    const differing = findOutliers(compared, memberCount);
    if (!differing.includes(memberId) && !differing.includes(0n)) return;
    throw new StorageFailure(
      `this member holds other data than the others at revision ${revision}`,
      'Copy its data directory, then replace the member: docs/operations/troubleshooting.md, "A member holds other data".',
    );
  }

  /** Leaders change, and a compaction may come first: neither keeps a member from serving. */
  async #retryUntilDone<T>(work: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await work();
      } catch (error) {
        if (!(error instanceof RequestError) || error.code === "stopped") throw error;
        await new Promise<void>((resolve) => this.#clock.after(RETRY_MS, resolve));
      }
    }
  }

  /** Whether all members could be compared, or some were found to differ. */
  async #compare(revision: number): Promise<boolean> {
    const { compared, memberCount } = await this.#hashes(revision, HASH_MS_MAX);
    const differing = findOutliers(compared, memberCount);
    for (const member of differing) await this.#raise(member, revision, compared);
    return differing.length > 0 || compared.length === memberCount;
  }

  /**
   * Of this member and of those that can be compared with it. What a compaction has left at its revision may hash otherwise than
   * the same content before it, where a key was deleted at that very revision: where one came meanwhile, nobody is compared.
   */
  async #hashes(revision: number, timeoutMs: number): Promise<{ compared: Compared[]; memberCount: number }> {
    const { memberId, kv } = this.#node;
    const compactRevision = kv.compactRevision;
    const own = await kv.hashKv(revision);
    const others = this.#node.members().filter(({ id }) => id !== memberId);
    const responses = await Promise.all(others.map(({ id }) => this.#hashOf(id, own, timeoutMs)));
    // Whatever compaction another member has applied by now is applied here then.
    await this.#node.readBarrier();
    const isOvertaken = kv.compactRevision !== compactRevision && kv.compactRevision >= own.hashRevision;
    const comparable = isOvertaken ? [] : responses.flatMap((response) => response ?? []);
    const compared = [{ member: memberId, hash: own.hash }, ...comparable];
    return { compared, memberCount: others.length + 1 };
  }

  /** Undefined: the member does not answer, or has compacted otherwise by now, so that its hash tells nothing. */
  async #hashOf(member: bigint, own: ContentHash, timeoutMs: number): Promise<Compared | undefined> {
    try {
      const { hash, compactRevision } = await this.#node.hashOf(member, own.hashRevision, timeoutMs);
      if (compactRevision === own.compactRevision) return { member, hash };
      this.#log.info("a member could not be compared: it is compacted otherwise", {
        member: member.toString(16),
      });
    } catch (error) {
      this.#log.warn("a member could not be compared", { member: member.toString(16), error });
    }
    return undefined;
  }

  async #raise(memberId: bigint, revision: number, compared: readonly Compared[]): Promise<void> {
    const alarm = alarmType.corrupt;
    const isRaised = this.#node.alarms().some((each) => each.alarm === alarm && each.memberId === memberId);
    // Who was replaced while it was compared would leave an alarm behind that nobody expects.
    const isGone = memberId !== 0n && !this.#node.members().some(({ id }) => id === memberId);
    if (isRaised || isGone) return;
    const hashes = Object.fromEntries(compared.map(({ member, hash }) => [member.toString(16), hash]));
    const problem =
      memberId === 0n ? "the members hold different data" : "a member holds other data than most";
    this.#log.error(`${problem}: writes stop (docs/operations/troubleshooting.md)`, {
      ...(memberId === 0n ? {} : { member: memberId.toString(16) }),
      ...{ revision, hashes },
    });
    await this.#node.propose(
      { kind: "alarm", request: { action: alarmAction.activate, memberId, alarm } },
      memberItself,
    );
  }
}

/** Who holds something else than most of `memberCount` members; 0n where no most of them are alike. */
function findOutliers(compared: readonly Compared[], memberCount: number): bigint[] {
  const byHash = new Map<number, bigint[]>();
  for (const { member, hash } of compared) byHash.set(hash, [...(byHash.get(hash) ?? []), member]);
  if (byHash.size === 1) return [];
  const majority = [...byHash.values()].find((members) => members.length > memberCount / 2);
  if (majority === undefined) return [0n];
  return compared.flatMap(({ member }) => (majority.includes(member) ? [] : member));
}
