/** The background task that verifies that the members of the cluster hold the same key-value data. */

import { alarmAction, alarmType } from "../../../codec/index.ts";
import type { Timer } from "../../../lib/clock.ts";
import { docsPointer } from "../../../lib/docs-pointer.ts";
import { RequestError, StorageFailure } from "../../../lib/errors.ts";
import type { Logger } from "../../../lib/logger.ts";
import { memberItself } from "../../auth/index.ts";
import type { ContentHash } from "../../mvcc/index.ts";
import type { MemberNode } from "../node.ts";

/**
 * Time that a peer may take to hash its data for a corruption check. A peer that takes longer is left out of
 * the comparison.
 */
const HASH_MS_MAX = 300_000;
/** Time that a peer may take to hash its data during the corruption check at this member's startup. */
const START_HASH_MS_MAX = 10_000;
const RETRY_MS = 100;

interface Compared {
  readonly member: bigint;
  readonly hash: number;
}

/**
 * Detects diverged members by comparing the hashes of their key-value data. The periodic checks run on the
 * leader.
 *
 * A member whose hash differs from the majority's gets a CORRUPT alarm. Until an operator disarms it, the
 * cluster rejects requests such as key writes, compactions and lease grants. If the hashes differ and none
 * has a majority, the alarm is raised for the whole cluster (member id 0), as in etcd.
 */
export class CorruptionCheck {
  readonly #node: MemberNode;
  readonly #log: Logger;
  #timers: Timer[] = [];
  #isComparing = false;
  /** The last compaction revision at which the members' hashes were compared with a conclusive result. */
  #checkedCompaction = 0;

  constructor(node: MemberNode, log: Logger) {
    this.#node = node;
    this.#log = log;
  }

  /**
   * Starts the two periodic corruption checks, at the current revision and at the last compaction revision.
   * An interval of 0 disables a check.
   */
  start(): void {
    const { contentMs, compactionMs } = this.#node.settings.corruptionChecks;
    const every = (ms: number, check: () => Promise<void>): void => {
      if (ms > 0) this.#timers.push(this.#node.clock.every(ms, () => void this.#runExclusively(check)));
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
      // The check can fail if there is no quorum or a later compaction removed the revision, for example. The
      // next periodic check tries again.
      this.#log.warn("corruption check failed to compare the members", { error });
    } finally {
      this.#isComparing = false;
    }
  }

  /** Compares the members' data at the current revision. */
  async compareContent(): Promise<void> {
    await this.#node.reads.waitForReadIndex();
    await this.#compare(this.#node.kv.currentRevision);
    this.#log.info("finished peer corruption check");
  }

  /**
   * Compares the members' data at the last compaction revision, unless an earlier comparison at that revision
   * was conclusive.
   */
  async compareCompaction(): Promise<void> {
    const { compactRevision } = this.#node.kv;
    if (compactRevision <= this.#checkedCompaction) return;
    if (await this.#compare(compactRevision)) this.#checkedCompaction = compactRevision;
    this.#log.info("finished compaction hash check", { compactRevision });
  }

  /**
   * Compares this member's data with its peers' before it starts to serve. Runs on any member.
   * @throws StorageFailure if this member differs from the majority, or if the hashes differ and none has a
   *   majority.
   */
  async assertMatchesPeers(): Promise<void> {
    const { memberId, kv } = this.#node;
    const { revision, compared, memberCount } = await this.#retryUntilDone(async () => {
      await this.#node.reads.waitForReadIndex();
      const { currentRevision } = kv;
      return { revision: currentRevision, ...(await this.#hashes(currentRevision, START_HASH_MS_MAX)) };
    });
    const differing = findOutliers(compared, memberCount);
    if (!differing.includes(memberId) && !differing.includes(0n)) return;
    throw new StorageFailure(
      `this member's data differs from its peers' at revision ${revision}`,
      `Keep a copy of its data directory, then replace the member. See ${docsPointer("operations/troubleshooting.md", "Members have inconsistent data")}.`,
    );
  }

  /**
   * Runs `work`, and retries it after any RequestError unless the member has stopped. This keeps a leader
   * change or a compaction from failing the corruption check at startup.
   */
  async #retryUntilDone<T>(work: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await work();
      } catch (error) {
        if (!(error instanceof RequestError) || error.code === "stopped") throw error;
        await new Promise<void>((resolve) => this.#node.clock.after(RETRY_MS, resolve));
      }
    }
  }

  /**
   * Compares the members' hashes at `revision`, and raises CORRUPT alarms if they differ. Returns true if the
   * result is conclusive: every member was compared, or a difference was found.
   */
  async #compare(revision: number): Promise<boolean> {
    const { compared, memberCount } = await this.#hashes(revision, HASH_MS_MAX);
    const differing = findOutliers(compared, memberCount);
    for (const member of differing) await this.#raise(member, revision, compared);
    return differing.length > 0 || compared.length === memberCount;
  }

  /**
   * Collects the members' hashes of the key-value data at `revision`, including this member's. A peer with a
   * different compaction revision is left out. All peers are left out if `revision` is compacted in the
   * meantime, because compaction can change the hash.
   */
  async #hashes(revision: number, timeoutMs: number): Promise<{ compared: Compared[]; memberCount: number }> {
    const { memberId, kv } = this.#node;
    const compactRevision = kv.compactRevision;
    const own = await kv.hashKv(revision);
    const others = this.#node.state.membership.list().filter(({ id }) => id !== memberId);
    const responses = await Promise.all(others.map(({ id }) => this.#hashOf(id, own, timeoutMs)));
    // After the barrier, every compaction that a peer had applied is also applied here.
    await this.#node.reads.waitForReadIndex();
    const isOvertaken = kv.compactRevision !== compactRevision && kv.compactRevision >= own.hashRevision;
    const comparable = isOvertaken ? [] : responses.flatMap((response) => response ?? []);
    const compared = [{ member: memberId, hash: own.hash }, ...comparable];
    return { compared, memberCount: others.length + 1 };
  }

  /**
   * Returns a peer's hash, or undefined if the call fails or the peer has a different compaction revision.
   */
  async #hashOf(member: bigint, own: ContentHash, timeoutMs: number): Promise<Compared | undefined> {
    try {
      const { hash, compactRevision } = await this.#node.peerRpc.hashOf(member, own.hashRevision, timeoutMs);
      if (compactRevision === own.compactRevision) return { member, hash };
      this.#log.info("skipped a member in the corruption check: its compaction revision differs", {
        member: member.toString(16),
      });
    } catch (error) {
      this.#log.warn("skipped a member in the corruption check: failed to get its hash", {
        member: member.toString(16),
        error,
      });
    }
    return undefined;
  }

  async #raise(memberId: bigint, revision: number, compared: readonly Compared[]): Promise<void> {
    const alarm = alarmType.corrupt;
    const isRaised = this.#node.state.alarms
      .list()
      .some((each) => each.alarm === alarm && each.memberId === memberId);
    // A member that was removed during the comparison must not leave an alarm behind.
    const isGone = memberId !== 0n && !this.#node.state.membership.list().some(({ id }) => id === memberId);
    if (isRaised || isGone) return;
    const hashes = Object.fromEntries(compared.map(({ member, hash }) => [member.toString(16), hash]));
    const problem =
      memberId === 0n
        ? "the members' data differs, and no majority of them reports the same data hash"
        : "a member's data differs from the majority's";
    this.#log.error(`${problem}: raising the CORRUPT alarm, which blocks writes`, {
      ...(memberId === 0n ? {} : { member: memberId.toString(16) }),
      revision,
      see: docsPointer("operations/troubleshooting.md", "Members have inconsistent data"),
      hashes,
    });
    await this.#node.proposer.propose(
      { kind: "alarm", request: { action: alarmAction.activate, memberId, alarm } },
      memberItself,
    );
  }
}

/**
 * Returns the members whose hash differs from that of a majority of `memberCount`. Returns `[0n]` if the
 * hashes differ and none has a majority.
 */
function findOutliers(compared: readonly Compared[], memberCount: number): bigint[] {
  const byHash = new Map<number, bigint[]>();
  for (const { member, hash } of compared) byHash.set(hash, [...(byHash.get(hash) ?? []), member]);
  if (byHash.size === 1) return [];
  const majority = [...byHash.values()].find((members) => members.length > memberCount / 2);
  if (majority === undefined) return [0n];
  return compared.flatMap(({ member }) => (majority.includes(member) ? [] : member));
}
