/**
 * Checks Raft's safety properties (figure 3 of the Raft paper) and the durability rules that they depend on.
 * The simulator and the model checker share these checks.
 */

import {
  type Entry,
  type HardState,
  type Message,
  messageType,
  type SnapshotMetadata,
} from "../../../src/server/raft/index.ts";
import { LogHashes } from "./log-hash.ts";
import { ViolationRecorder } from "./violation.ts";

/** The voters that form a quorum. `outgoing` is empty except in a joint configuration. */
export interface Voters {
  readonly incoming: readonly bigint[];
  readonly outgoing: readonly bigint[];
}

interface MemberView {
  /** The log as submitted for writing (`written`), and the part that is confirmed durable (`durable`). */
  readonly written: LogHashes;
  readonly durable: LogHashes;
  hardState: HardState;
  commit: number;
  applied: number;
  readonly beliefs: LocalView;
}

/** Callbacks that read a member's own view of the cluster on demand. */
export interface LocalView {
  /** Returns the voter configurations that the member has now or had before the current event. */
  readonly voters: () => readonly Voters[];
  /**
   * Returns the term that the member leads, or led before the current event. Returns undefined if it is not
   * the leader.
   */
  readonly leaderTerm: () => number | undefined;
}

interface CommittedEntry {
  readonly term: number;
  /**
   * The term in which the entry was committed. Leaders of terms between `term` and this one may lack the
   * entry.
   */
  readonly committedIn: number;
  readonly hash: number;
}

/**
 * Observes the elections, writes, commits, applied entries and messages of all members, and throws
 * `InvariantViolation` as soon as one of them violates an invariant.
 */
export class RaftInvariants {
  readonly #members = new Map<bigint, MemberView>();
  readonly #leaders = new Map<number, bigint>();
  readonly #grants = new Map<string, bigint>();
  /** Prefix hash of the log, keyed by index and term. */
  readonly #prefixes = new Map<string, number>();
  readonly #committed: (CommittedEntry | undefined)[] = [];
  readonly #results = new Map<number, number>();
  readonly #bootstrapEntries: number;
  readonly #violationRecorder: ViolationRecorder;
  #committedMax = 0;

  /**
   * @param bootstrapEntries - Number of initial entries that are identical on all members and count as
   *   committed before they are written.
   */
  constructor(bootstrapEntries: number, violationRecorder = new ViolationRecorder()) {
    this.#violationRecorder = violationRecorder;
    this.#bootstrapEntries = bootstrapEntries;
  }

  /** Declares that all members start from this snapshot instead of from bootstrap entries. */
  begins({ index, term }: SnapshotMetadata): void {
    this.#committed[index] = { term, committedIn: term, hash: 0 };
    this.#committedMax = index;
  }

  /** Returns the checks for the cluster that a forced recovery forms. The survivor's whole log counts as committed. */
  fork(id: bigint, entries: readonly Entry[], snapshot: SnapshotMetadata | undefined): RaftInvariants {
    const log = new LogHashes();
    if (snapshot !== undefined) this.#install(id, log, snapshot);
    log.append(entries);
    const child = new RaftInvariants(this.#bootstrapEntries, this.#violationRecorder);
    for (let index = 1; index <= log.lastIndex; index++) {
      const known = this.#committed[index]!;
      const { term, hash } =
        index <= log.baseIndex ? known : { term: log.termAt(index)!, hash: log.hashAt(index)! };
      child.#committed[index] = { term, committedIn: term, hash };
      const result = this.#results.get(index);
      if (result !== undefined && hash === known.hash) child.#results.set(index, result);
    }
    child.#committedMax = log.lastIndex;
    return child;
  }

  get committedMax(): number {
    return this.#committedMax;
  }

  get leadersSeen(): number {
    return this.#leaders.size;
  }

  /**
   * Records that a member started with the given disk content, and checks that it lost nothing durable. From
   * now on, an entry that it commits first must be durable on a majority of the voters in `beliefs`.
   */
  started(
    id: bigint,
    found: { hardState: HardState; entries: readonly Entry[]; snapshot: SnapshotMetadata | undefined },
    /**
     * The last index applied to the state. This is the snapshot's index, or a later one with the disk engine.
     */
    appliedIndex: number,
    beliefs: LocalView,
  ): void {
    const view: MemberView = {
      written: new LogHashes(),
      durable: new LogHashes(),
      hardState: found.hardState,
      commit: 0,
      applied: appliedIndex,
      beliefs,
    };
    const before = this.#members.get(id);
    this.#members.set(id, view);
    if (found.snapshot !== undefined) {
      this.#install(id, view.written, found.snapshot);
      this.#install(id, view.durable, found.snapshot);
    }
    this.#grow(id, view.written, found.entries);
    this.#grow(id, view.durable, found.entries);
    if (before !== undefined) this.#checkKept(id, before, view);
  }

  /**
   * Records that the member's data directory was lost or replaced by an older copy. Its earlier votes and
   * writes no longer bind it.
   */
  forgotten(id: bigint): void {
    this.#members.delete(id);
    for (const key of this.#grants.keys()) if (key.startsWith(`${id} `)) this.#grants.delete(key);
  }

  /**
   * Returns whether the member can safely lose its data. This requires that a majority without it holds all
   * committed entries and all entries that it may have acknowledged, and that the other voters have reached
   * its term.
   */
  canDoWithout(id: bigint, voters: readonly bigint[]): boolean {
    const golden = this.#committed[this.#committedMax];
    const term = this.#members.get(id)?.hardState.term ?? 0;
    const others = voters.filter((voter) => voter !== id);
    if (golden === undefined) return false;
    const isKept = (index: number, hash: number): boolean =>
      2 * others.filter((voter) => this.#isDurableAt(voter, index, hash)).length > voters.length;
    const own = this.#members.get(id)?.durable;
    const isPast = others.every((voter) => (this.#members.get(voter)?.hardState.term ?? 0) >= term);
    const isOwnKept = own === undefined || isKept(own.lastIndex, own.hashAt(own.lastIndex)!);
    return isPast && isOwnKept && isKept(this.#committedMax, golden.hash);
  }

  /** Checks that everything that was durable before a crash is still present after it. */
  #checkKept(id: bigint, before: MemberView, after: MemberView): void {
    if (after.hardState.term < before.hardState.term) {
      this.#fail(
        "durability",
        `member ${id} had term ${before.hardState.term}, found ${after.hardState.term}`,
      );
    }
    if (after.hardState.term === before.hardState.term && after.hardState.vote !== before.hardState.vote) {
      if (before.hardState.vote !== 0n) {
        this.#fail(
          "durability",
          `member ${id} voted for ${before.hardState.vote}, found ${after.hardState.vote}`,
        );
      }
    }
    const last = before.durable.lastIndex;
    const first = Math.max(after.durable.baseIndex, before.durable.baseIndex);
    if (after.durable.lastIndex < last && after.written.lastIndex < last) {
      // An unconfirmed later write may have truncated the durable tail.
      const cut =
        before.written.lastIndex < last || before.written.hashAt(last) !== before.durable.hashAt(last);
      if (!cut)
        this.#fail(
          "durability",
          `member ${id} had ${last} entries durable, found ${after.durable.lastIndex}`,
        );
    }
    for (let index = first; index <= Math.min(last, after.durable.lastIndex); index++) {
      if (after.durable.hashAt(index) === before.durable.hashAt(index)) continue;
      if (before.written.hashAt(index) === after.durable.hashAt(index)) break;
      this.#fail("durability", `member ${id} recovered an entry ${index} that differs from the durable one`);
    }
  }

  /** Records that a batch was submitted to the log. Call `durable()` when the log confirms the write. */
  writes(id: bigint, batch: { hardState: HardState | undefined; entries: readonly Entry[] }): void {
    const view = this.#view(id);
    this.#grow(id, view.written, batch.entries);
    const first = batch.entries[0];
    if (first !== undefined && first.index <= view.commit && first.index > view.written.baseIndex) {
      const golden = this.#committed[first.index];
      if (golden !== undefined && golden.hash !== view.written.hashAt(first.index)) {
        this.#fail(
          "committed entries stay",
          `member ${id} overwrites entry ${first.index}, committed ${view.commit}`,
        );
      }
    }
  }

  durable(id: bigint, batch: { hardState: HardState | undefined; entries: readonly Entry[] }): void {
    const view = this.#view(id);
    this.#grow(id, view.durable, batch.entries);
    const { hardState } = batch;
    if (hardState === undefined) return;
    const before = view.hardState;
    if (hardState.term < before.term)
      this.#fail("terms grow", `member ${id}: ${before.term} to ${hardState.term}`);
    if (hardState.term === before.term && before.vote !== 0n && hardState.vote !== before.vote) {
      this.#fail(
        "one vote per term",
        `member ${id} in term ${before.term}: ${before.vote}, then ${hardState.vote}`,
      );
    }
    view.hardState = hardState;
  }

  /** Records that a snapshot from the leader is being written. Subsequent entries follow the snapshot. */
  installs(id: bigint, snapshot: SnapshotMetadata): void {
    this.#install(id, this.#view(id).written, snapshot);
  }

  /** Records that the snapshot is durable and has replaced the member's log and state. */
  installed(id: bigint, snapshot: SnapshotMetadata): void {
    const view = this.#view(id);
    this.#install(id, view.durable, snapshot);
    view.applied = Math.max(view.applied, snapshot.index);
  }

  /** Checks an outgoing message. Call this for every message that a member sends. */
  sent(id: bigint, message: Message): void {
    const view = this.#view(id);
    switch (message.type) {
      case messageType.app:
      case messageType.heartbeat:
        this.leads(id, message.term);
        return;
      case messageType.voteResp:
        if (!message.reject) this.#granted(id, view, message);
        return;
      case messageType.appResp:
        if (!message.reject) this.#acknowledged(id, view, message);
        return;
    }
  }

  /**
   * Records that a member leads a term. Its own vote must be durable, or it could lead the same term again
   * with different entries.
   */
  leads(id: bigint, term: number): void {
    const { hardState } = this.#view(id);
    if (hardState.term < term || (hardState.term === term && hardState.vote !== id)) {
      const found = `term ${hardState.term}, vote ${hardState.vote}`;
      this.#fail("a leader's vote is durable", `member ${id} leads term ${term}, durable is ${found}`);
    }
    const known = this.#leaders.get(term);
    if (known === id) return;
    if (known !== undefined) this.#fail("election safety", `${known} and ${id} both lead term ${term}`);
    this.#leaders.set(term, id);
    this.#checkCompleteness(id, term);
  }

  /** Checks leader completeness: a leader's log contains every entry committed in an earlier term. */
  #checkCompleteness(id: bigint, term: number): void {
    const { written } = this.#view(id);
    for (let index = this.#committedMax; index > written.baseIndex; index--) {
      const golden = this.#committed[index];
      if (golden === undefined || golden.committedIn >= term) continue;
      if (written.hashAt(index) === golden.hash) return;
      this.#fail("leader completeness", `leader ${id} of term ${term} lacks committed entry ${index}`);
    }
  }

  #granted(id: bigint, view: MemberView, { term, to }: Message): void {
    const key = `${id} ${term}`;
    const other = this.#grants.get(key);
    if (other !== undefined && other !== to) {
      this.#fail("one vote per term", `member ${id} votes for ${other} and ${to} in term ${term}`);
    }
    this.#grants.set(key, to);
    const { hardState } = view;
    if (hardState.term < term || (hardState.term === term && hardState.vote !== to)) {
      const found = `term ${hardState.term}, vote ${hardState.vote}`;
      this.#fail("votes are durable", `member ${id} votes for ${to} in term ${term}, durable is ${found}`);
    }
  }

  /**
   * Checks that acknowledged entries are durable, unless the member has durably moved to a later term.
   *
   * A member that resumes from a pause may accept entries and overwrite them with a later leader's in the
   * same event-loop iteration. Its response to the old leader then follows a write that holds only the new
   * entries. That response commits nothing, because a quorum has already moved to the later term.
   */
  #acknowledged(id: bigint, view: MemberView, { index, to, term }: Message): void {
    if (view.durable.lastIndex < index && view.hardState.term <= term) {
      this.#fail(
        "acknowledged is durable",
        `member ${id} acknowledges ${index} to ${to} in term ${term}, durable up to ${view.durable.lastIndex}`,
      );
    }
    if (view.hardState.term < term) {
      this.#fail(
        "acknowledged is durable",
        `member ${id} responds in term ${term}, but its durable term is ${view.hardState.term}`,
      );
    }
  }

  /** Checks that a member's commit index never decreases. Call this after each event. */
  knowsCommit(id: bigint, commit: number): void {
    const view = this.#view(id);
    if (commit < view.commit)
      this.#fail("the commit index grows", `member ${id}: ${view.commit} to ${commit}`);
    view.commit = commit;
  }

  /**
   * Checks the entries that a leader has newly committed. Call this after each event. On followers, entries
   * are checked when they are applied, because a follower's commit index may advance before the entries are
   * written.
   */
  leaderCommits(id: bigint, commit: number): void {
    const { written, beliefs } = this.#view(id);
    const last = Math.min(commit, written.lastIndex);
    const term = beliefs.leaderTerm();
    // Raft section 5.4.2: entries from earlier terms are committed only through a later entry from the
    // leader's own term.
    if (last > this.#committedMax && written.termAt(last) !== term) {
      const detail = `leader ${id} of term ${term} commits up to ${last}, of term ${written.termAt(last)}`;
      this.#fail("only own terms are counted", detail);
    }
    for (let index = Math.max(this.#committedMax, written.baseIndex) + 1; index <= last; index++) {
      this.#commitFirst(id, index, { hash: written.hashAt(index)!, term: written.termAt(index)! });
    }
  }

  /** Records the first commit of an entry, and checks that the entry is durable on a majority. */
  #commitFirst(id: bigint, index: number, golden: Omit<CommittedEntry, "committedIn">): void {
    const committedIn = this.#view(id).beliefs.leaderTerm() ?? golden.term;
    this.#committed[index] = { ...golden, committedIn };
    this.#committedMax = Math.max(this.#committedMax, index);
    if (index <= this.#bootstrapEntries) return;
    const known = this.#view(id).beliefs.voters();
    const isDurable = known.some(({ incoming, outgoing }) =>
      [incoming, outgoing].every((half) => {
        const holders = half.filter((voter) => this.#isDurableAt(voter, index, golden.hash));
        return half.length === 0 || 2 * holders.length > half.length;
      }),
    );
    if (isDurable) return;
    const halves = known.map(({ incoming, outgoing }) => `(${incoming})(${outgoing})`);
    this.#fail(
      "committed is durable on a majority",
      `member ${id} commits entry ${index}, voters are ${halves}`,
    );
  }

  #isDurableAt(id: bigint, index: number, hash: number): boolean {
    const durable = this.#members.get(id)?.durable;
    return durable !== undefined && (durable.baseIndex > index || durable.hashAt(index) === hash);
  }

  /**
   * Records that a member applied an entry. `result` is a hash of the apply result, which must be the same on
   * all members.
   */
  applies(id: bigint, index: number, result: number): void {
    const view = this.#view(id);
    if (index !== view.applied + 1) {
      this.#fail("applied once and in order", `member ${id} applies ${index} after ${view.applied}`);
    }
    view.applied = index;
    const golden = this.#committed[index];
    const hash = view.durable.hashAt(index);
    if (hash === undefined)
      this.#fail("applied is durable", `member ${id} applies entry ${index} before it is durable`);
    if (golden !== undefined && golden.hash !== hash) {
      this.#fail(
        "state machine safety",
        `member ${id} applies an entry ${index} that differs from the committed one`,
      );
    }
    // A leader may commit and apply an entry in the same event-loop iteration.
    if (golden === undefined) {
      if (index > this.#bootstrapEntries && view.beliefs.leaderTerm() === undefined) {
        this.#fail("leaders commit", `member ${id} applies entry ${index}, which no leader has committed`);
      }
      this.#commitFirst(id, index, { hash, term: view.durable.termAt(index)! });
    }
    const known = this.#results.get(index);
    if (known === undefined) this.#results.set(index, result);
    else if (known !== result)
      this.#fail("equal apply results", `entry ${index} had a different result on member ${id}`);
  }

  #install(id: bigint, track: LogHashes, { index, term }: SnapshotMetadata): void {
    const golden = this.#committed[index];
    if (golden === undefined || golden.term !== term) {
      this.#fail(
        "snapshots contain only committed entries",
        `member ${id} has a snapshot at entry ${index} of term ${term}`,
      );
    }
    // Keep the log if it already contains the snapshot's last entry.
    if (track.hashAt(index) !== golden.hash) track.reset(index, term, golden.hash);
  }

  #grow(id: bigint, track: LogHashes, entries: readonly Entry[]): void {
    if (!track.append(entries))
      this.#fail("no gaps", `member ${id} writes ${entries[0]?.index} after ${track.lastIndex}`);
    for (const { index, term } of entries) {
      const hash = track.hashAt(index);
      if (hash === undefined) continue;
      const before = track.termAt(index - 1);
      if (before !== undefined && before > term)
        this.#fail("terms in a log grow", `member ${id} at entry ${index}`);
      const key = `${index} ${term}`;
      const known = this.#prefixes.get(key);
      if (known === undefined) this.#prefixes.set(key, hash);
      else if (known !== hash)
        this.#fail(
          "log matching",
          `the log of member ${id} up to entry ${index} of term ${term} differs from an earlier log with that entry`,
        );
    }
  }

  #view(id: bigint): MemberView {
    const view = this.#members.get(id);
    if (view === undefined) throw new Error(`member ${id} was never started in this simulation`);
    return view;
  }

  #fail(invariant: string, detail: string): never {
    this.#violationRecorder.fail(invariant, detail);
  }
}
