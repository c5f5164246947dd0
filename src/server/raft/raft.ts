/**
 * The centre of the Raft consensus algorithm. The rest of the server uses it through raw-node.ts, and the
 * behaviour of each role is in `protocol/`.
 */

import { assert } from "../../lib/assert.ts";
import { restoreMembership } from "./confchange/changer.ts";
import { type ConfChange, type ConfChangeV2, encodeConfChange } from "./confchange/conf-change.ts";
import type { RaftConfig } from "./config.ts";
import { entriesBytes, payloadBytes } from "./log/entry-buffer.ts";
import { makeMessage, messageTypeName } from "./messages.ts";
import { stepCandidate } from "./protocol/candidate.ts";
import { handleVoteRequest, hup, isTransferVote, logVoteRejection } from "./protocol/election.ts";
import { stepFollower } from "./protocol/follower.ts";
import { stepLeader } from "./protocol/leader.ts";
import { propose, proposeData } from "./protocol/proposals.ts";
import { applyConfChange, switchMembership } from "./protocol/reconfiguration.ts";
import { becomeFollower } from "./protocol/roles.ts";
import { RaftState } from "./state.ts";
import {
  type ConfState,
  type Entry,
  entryType,
  type Message,
  messageType,
  NONE,
  role,
  type Snapshot,
} from "./types.ts";

const NO_DATA = new Uint8Array(0);

/**
 * The Raft algorithm for one member, driven by incoming messages and clock ticks. It checks each message's
 * term (Raft paper, section 5.1), then handles the message according to the member's role. Outgoing messages
 * and new log entries are buffered until the caller collects them.
 */
export class Raft {
  readonly state: RaftState;

  constructor(config: RaftConfig) {
    const state = new RaftState(config);
    this.state = state;
    const { log, settings, logger } = state;
    const { hardState } = settings;
    switchMembership(state, restoreMembership(settings.confState, log.lastIndex(), settings));
    // A commit index below the snapshot's index is valid, because the snapshot itself proves that more was
    // committed.
    assert(
      hardState.commit <= log.lastIndex(),
      `the hard state has commit index ${hardState.commit}, but the log ends at ${log.lastIndex()}: entries were lost`,
    );
    log.commitTo(hardState.commit);
    state.term = hardState.term;
    state.vote = hardState.vote;
    if (settings.applied > log.applied) log.appliedTo(settings.applied, 0);
    becomeFollower(state, state.term, NONE);
    logger.info("starting Raft as a follower", {
      term: state.term,
      lastIndex: log.lastIndex(),
      lastTerm: log.lastTerm(),
      commitIndex: log.committed,
      appliedIndex: log.applied,
      voters: settings.confState.voters,
      learners: settings.confState.learners,
    });
  }

  tick(): void {
    if (this.state.role === role.leader) this.#tickHeartbeat();
    else this.#tickElection();
  }

  #tickElection(): void {
    const { state } = this;
    state.electionElapsed++;
    if (state.electionElapsed < state.randomizedElectionTimeout || !state.isPromotable()) return;
    state.electionElapsed = 0;
    this.campaign();
  }

  #tickHeartbeat(): void {
    const { state } = this;
    const { settings } = state;
    state.heartbeatElapsed++;
    state.electionElapsed++;
    if (state.electionElapsed >= settings.electionTicks) {
      state.electionElapsed = 0;
      if (settings.checkQuorum) this.#stepLocal(messageType.checkQuorum);
      // Abort a leadership transfer that has not finished within an election timeout, so that proposals are
      // accepted again.
      if (state.leadTransferee !== NONE) {
        state.logger.warn("the leadership transfer timed out; this member remains the leader", {
          to: state.leadTransferee,
        });
        state.leadTransferee = NONE;
      }
    }
    if (state.role !== role.leader || state.heartbeatElapsed < settings.heartbeatTicks) return;
    state.heartbeatElapsed = 0;
    this.#stepLocal(messageType.beat);
  }

  #stepLocal(type: Message["type"]): void {
    this.step(makeMessage({ type, from: this.state.id }));
  }

  campaign(): void {
    hup(this.state, this.state.settings.preVote ? "preElection" : "election");
  }

  /** Proposes a normal entry. Returns false if the proposal was dropped. */
  propose(data: Uint8Array): boolean {
    if (this.state.role === role.leader) return proposeData(this.state, data);
    return this.#proposeEntry(entryType.normal, data);
  }

  /**
   * Proposes a configuration change. Returns false if it was dropped. The leader may still replace an
   * accepted change with an empty entry.
   */
  proposeConfChange(type: Entry["type"], data: Uint8Array): boolean {
    return this.#proposeEntry(type, data);
  }

  #proposeEntry(type: Entry["type"], data: Uint8Array): boolean {
    const entries: Entry[] = [{ term: 0, index: 0, type, data }];
    return this.step(makeMessage({ type: messageType.prop, from: this.state.id, entries }));
  }

  /**
   * Requests a read index. The resulting ReadState carries `context`. Returns false if no leader is known.
   */
  readIndex(context: Uint8Array): boolean {
    const { state } = this;
    if (state.role !== role.leader && state.leader === NONE) return false;
    const entries: Entry[] = [{ term: 0, index: 0, type: entryType.normal, data: context }];
    this.step(makeMessage({ type: messageType.readIndex, entries }));
    return true;
  }

  /** Processes one Raft message. Returns false only if the message is a proposal and Raft dropped it. */
  step(message: Message): boolean {
    const { state } = this;
    if (message.term > state.term) {
      if (!this.#handleHigherTerm(message)) return true;
    } else if (message.term !== 0 && message.term < state.term) {
      this.#handleLowerTerm(message);
      return true;
    }
    switch (message.type) {
      case messageType.storageAppendResp:
        if (message.index !== 0) state.log.unstable.stableTo(message.logTerm, message.index);
        this.#snapshotInstalled(message.snapshot);
        return true;
      case messageType.storageApplyResp:
        this.#entriesApplied(message.entries);
        return true;
      case messageType.vote:
      case messageType.preVote:
        handleVoteRequest(state, message);
        return true;
    }
    if (state.role === role.leader) return stepLeader(state, message);
    if (state.role === role.follower) return stepFollower(state, message);
    return stepCandidate(state, message);
  }

  /**
   * Handles a message with a higher term, usually by becoming a follower in that term. Returns false if the
   * message must be ignored.
   */
  #handleHigherTerm(message: Message): boolean {
    const { state } = this;
    const { type, from, term } = message;
    const isVoteRequest = type === messageType.vote || type === messageType.preVote;
    if (isVoteRequest && !isTransferVote(message) && this.isInLease()) {
      // This member is the leader or heard from its leader recently. The requester was probably partitioned
      // away, or removed without knowing it.
      logVoteRejection(state, message, "the current leader is still active");
      return false;
    }
    // A pre-vote request or a granted pre-vote refers to a future term, so neither changes this member's
    // term.
    const isFutureTerm =
      type === messageType.preVote || (type === messageType.preVoteResp && !message.reject);
    if (isFutureTerm) return true;
    state.logger.info("a peer is in a newer term; this member joins that term as a follower", {
      peer: from,
      messageType: messageTypeName(type),
      term,
      previousTerm: state.term,
      previousRole: state.role,
    });
    const isFromLeader =
      type === messageType.app || type === messageType.heartbeat || type === messageType.snap;
    becomeFollower(state, term, isFromLeader ? from : NONE);
    return true;
  }

  isInLease(): boolean {
    const { settings, leader, electionElapsed } = this.state;
    return settings.checkQuorum && leader !== NONE && electionElapsed < settings.electionTicks;
  }

  #handleLowerTerm(message: Message): void {
    const { state } = this;
    const { settings } = state;
    const { type, from } = message;
    if (
      (settings.checkQuorum || settings.preVote) &&
      (type === messageType.heartbeat || type === messageType.app)
    ) {
      // The response makes the stale leader learn the newer term. It might never learn it otherwise, because
      // the leader lease or Pre-Vote stops this member's campaigns from spreading the term.
      state.send({ type: messageType.appResp, to: from });
    } else if (type === messageType.preVote) {
      logVoteRejection(state, message, "the candidate's term is outdated");
      state.send({ type: messageType.preVoteResp, to: from, term: state.term, reject: true });
    } else if (type === messageType.storageAppendResp) {
      // Only the snapshot counts. The entries may have been overwritten and then restored since (the ABA
      // problem), and a write in the current term will confirm them.
      this.#snapshotInstalled(message.snapshot);
    }
  }

  #snapshotInstalled(snapshot: Snapshot | undefined): void {
    if (snapshot === undefined) return;
    const { index } = snapshot.metadata;
    this.state.log.unstable.stableSnapshotTo(index);
    this.#appliedTo(index, 0);
  }

  #entriesApplied(entries: readonly Entry[]): void {
    const { state } = this;
    const last = entries[entries.length - 1];
    if (last === undefined) return;
    this.#appliedTo(last.index, entriesBytes(entries));
    state.uncommittedBytes = Math.max(0, state.uncommittedBytes - payloadBytes(entries));
  }

  #appliedTo(index: number, bytes: number): void {
    const { log, tracker, pendingConfIndex, role: ownRole } = this.state;
    log.appliedTo(Math.max(index, log.applied), bytes);
    const { config } = tracker;
    if (!config.autoLeave || log.applied < pendingConfIndex || ownRole !== role.leader) return;
    // If this proposal is dropped, the next applied entry repeats it.
    propose(this.state, [{ type: entryType.confChangeV2, data: NO_DATA }]);
  }

  /** Makes an applied configuration change take effect, and returns the resulting configuration. */
  applyConfChange(change: ConfChange | ConfChangeV2): ConfState {
    applyConfChange(this.state, change);
    const confState = this.state.tracker.confState();
    const { voters, learners } = confState;
    this.state.logger.info("applied a membership change to Raft", { voters, learners });
    return confState;
  }

  /** Initializes an empty log with one committed configuration change per initial member. */
  bootstrap(changes: readonly ConfChange[]): void {
    const { log } = this.state;
    assert(
      changes.length > 0 && log.lastIndex() === 0,
      "bootstrapping a Raft cluster requires at least one member and an empty log",
    );
    becomeFollower(this.state, 1, NONE);
    for (const [i, change] of changes.entries()) {
      log.push({ term: 1, index: i + 1, type: entryType.confChange, data: encodeConfChange(change) });
    }
    log.commitTo(changes.length);
    for (const change of changes) applyConfChange(this.state, change);
  }
}
