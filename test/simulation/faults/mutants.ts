/**
 * Source changes that each break one rule of the server. They prove that a checker can fail: the simulator must detect those that
 * `regressions.ts` lists, and the model checker those in `model-check/injected-bugs.ts`.
 */

/** A text replacement in one source file. */
export interface Mutant {
  /** The rule that the original code follows and the mutant breaks. */
  readonly rule: string;
  /** Path relative to the repository root. */
  readonly file: string;
  /** Text that occurs in the file exactly once. */
  readonly from: string;
  readonly to: string;
}

/** Returns `text` with the mutant applied. Throws if `from` does not occur exactly once. */
export function applyMutant({ file, from, to }: Mutant, text: string): string {
  const occurrences = text.split(from).length - 1;
  if (occurrences !== 1)
    throw new Error(`a mutant needs this text once in ${file}, but it occurs ${occurrences} times:\n${from}`);
  return text.replace(from, () => to);
}

/** The mutants by number. */
export const mutants: Readonly<Record<number, Mutant>> = {
  7: {
    rule: "a member does not vote for a candidate whose log is less up to date",
    file: "src/server/raft/protocol/election.ts",
    from: "canVote && log.isUpToDate(message.index, message.logTerm)",
    to: "canVote",
  },
  21: {
    rule: "a member votes at most once per term",
    file: "src/server/raft/protocol/election.ts",
    from: "vote === from || (vote === NONE && raft.leader === NONE)",
    to: "vote === from || raft.leader === NONE",
  },
  22: {
    rule: "with asynchronous storage writes, only durable entries are applied",
    file: "src/server/raft/log/log.ts",
    from: "allowUnstable ? this.committed : Math.min(this.committed, this.unstable.offset - 1)",
    to: "this.committed + (allowUnstable ? 0 : 0)",
  },
  101: {
    rule: "Raft responses that depend on a WAL write are delivered only after the write is durable",
    file: "src/server/node/raft-loop.ts",
    from: "    this.#node.wal.append(batch, () => {\n",
    to: "    this.#node.wal.append(batch, () => {});\n    this.#node.clock.defer(() => {\n",
  },
  102: {
    rule: "responses to other members also wait until the WAL write is durable",
    file: "src/server/node/raft-loop.ts",
    from: "      if (message.to === LOCAL_APPEND || message.to === LOCAL_APPLY) continue;\n",
    to: "      if (message.to === LOCAL_APPEND) {\n        this.#node.network.send(message.responses.filter(({ to }) => to !== this.#node.memberId));\n        continue;\n      }\n      if (message.to === LOCAL_APPLY) continue;\n",
  },
  148: {
    rule: "a lease's remaining TTL is reported only after a quorum has confirmed the leader",
    file: "src/server/node/leader/lease-manager.ts",
    from: "    await this.#confirmLeadership();\n    const found",
    to: "    const found",
  },
  175: {
    rule: "a candidate requests votes only after its own vote is durable",
    file: "src/server/node/raft-loop.ts",
    from: "if (message.type === messageType.vote) {",
    to: "if (message.type === messageType.hup) {",
  },
  176: {
    rule: "installing a snapshot discards the entries that were waiting to be applied",
    file: "src/server/node/raft-loop.ts",
    from: "    const replaced = [...this.#appliesWaiting, ...this.#appliesHeld];\n    this.#appliesWaiting = [];\n    this.#appliesHeld = [];\n",
    to: "    const replaced: Message[] = [];\n",
  },
  178: {
    rule: "a duplicate command is not applied again",
    file: "src/server/node/applier.ts",
    from: 'if (verdict !== "first") {',
    to: 'if (verdict === "outdated") {',
  },
  181: {
    rule: "a read index confirmed by another leader does not prove this member's leadership",
    file: "src/server/node/leader/lease-manager.ts",
    from: "if (this.#term !== term || !raft.isLeader || raft.term !== term) throw",
    to: "if (this.#term !== term) throw",
  },
  182: {
    rule: "a lease time is proposed only by the leader that measured it, and is never forwarded",
    file: "src/server/node/leader/lease-manager.ts",
    from: "return await this.#node.proposer.proposeAsLeader({ ...grant, leaseTimeMs }, caller, call);",
    to: "return await this.#node.proposer.propose({ ...grant, leaseTimeMs }, caller, call);",
  },
  183: {
    rule: "the leader rejects a forwarded command that already carries a lease time",
    file: "src/server/state/commands/lease-commands.ts",
    from: "command.leaseTimeMs === LEASE_TIME_UNKNOWN",
    to: "true",
  },
  185: {
    rule: "the leader drops invalid forwarded proposals",
    file: "src/server/node/proposals/forwarded-proposals.ts",
    from: "      return reason === undefined;\n",
    to: "      return true;\n",
  },
  187: {
    rule: "a membership change is rejected immediately while another is in progress",
    file: "src/server/node/proposals/proposer.ts",
    from: 'if (raft.hasPendingConfChange) return Promise.reject(new RequestError("memberChangePending"));',
    to: "",
  },
  188: {
    rule: "a snapshot that fails for lack of disk space is postponed instead of being fatal",
    file: "src/server/node/snapshots/snapshotter.ts",
    from: "if (!isResourceShortage(error)) throw error;\n      this.#postpone",
    to: "if (error !== undefined) throw error;\n      this.#postpone",
  },
  189: {
    rule: "the size of the log triggers a snapshot even if there are few entries",
    file: "src/server/node/snapshots/snapshotter.ts",
    from: " || this.#logBytesSince >= memory.appliedLogBytes;",
    to: ";",
  },
  190: {
    rule: "during a leadership transfer, a leader-only command fails with not-leader so that the next leader handles it",
    file: "src/server/node/proposals/proposer.ts",
    from: 'if (isForLeaderOnly) throw new RequestError("notLeader");',
    to: 'if (isForLeaderOnly) throw new RequestError("tooManyRequests");',
  },
  191: {
    rule: "the leader validates the command id of a forwarded membership change",
    file: "src/server/node/proposals/forwarded-proposals.ts",
    from: "return this.#validateId(decodeForwardedChange(change).id);",
    to: "return undefined;",
  },
  192: {
    rule: "a renewed lease gets its full TTL from the time of the response, and only if this member is still the leader",
    file: "src/server/node/leader/lease-manager.ts",
    from: "const last = await this.#renewAgain(id);",
    to: "const last = outcome as RenewOutcome;",
  },
  193: {
    rule: "a log entry is matched to a pending proposal only if the bytes are equal",
    file: "src/server/node/proposals/pending-proposals.ts",
    from: "return left === right || Buffer.compare(left, right) === 0;",
    to: "return true;",
  },
  194: {
    rule: "a lease call that is in flight when the leader changes starts again at the new leader",
    file: "src/server/node/leader/leader-forwarding.ts",
    from: "if (target !== leader) abort();",
    to: "continue;",
  },
  223: {
    rule: "recovery rewrites frames that may not be durable before it relies on them",
    file: "src/server/storage/wal/open.ts",
    from: "  await writeFully(file, [unsyncedFrames], scan.durableOffset);\n",
    to: "  await file.sync();\n",
  },
  240: {
    rule: "a snapshot includes a tombstone that compaction keeps at the compact revision",
    file: "src/server/storage/key-history.ts",
    from: "return !isDroppedTombstone(record, revision) && this.newest(revision) === record;",
    to: "return !record.tombstone && this.newest(revision) === record;",
  },
  244: {
    rule: "the temporary file of a failed snapshot write is removed",
    file: "src/server/storage/snapshot/file.ts",
    from: "    await freeInSteps(fs, tempPath).catch(() => undefined);\n",
    to: "",
  },
  245: {
    rule: "a replaced record store is cleared only after its last reader has finished",
    file: "src/server/storage/disk/engine.ts",
    from: "this.#retired = Promise.all([this.#retired, this.#store.retire()]);",
    to: "void this.#store.retire();",
  },
  246: {
    rule: "deleting older snapshots also deletes their leftover temporary files",
    file: "src/server/storage/snapshot/store.ts",
    from: "if (this.#isBeingWritten(path)) continue;",
    to: "if (this.#isBeingWritten(path) || (isTemp && throttle !== undefined)) continue;",
  },
  247: {
    rule: "the largest value that a request can carry fits in one snapshot chunk",
    file: "src/server/storage/snapshot/stream.ts",
    from: "limits.proposalBytesInFlightMax / 2 + 8 * 1024 * 1024",
    to: "limits.proposalBytesInFlightMax / 256",
  },
  248: {
    rule: "a large range is read in time slices",
    file: "src/server/storage/memory-engine.ts",
    from: "const isShort = isLatest && limit > 0 && limit <= this.keysPerStep;",
    to: "const isShort = isLatest;",
  },
  249: {
    rule: "a scan continues after a page that was cut short by its size in bytes",
    file: "src/server/storage/disk/view-reader.ts",
    from: "isLast = records.length < limit && sizeBytes < PAGE_BYTES_MAX;",
    to: "isLast = records.length < limit;",
  },
  250: {
    rule: "a historical read in a transaction on RocksDB returns the version at the requested revision",
    file: "src/server/storage/disk/loaded-reads.ts",
    from: "history.findLast(({ modRevision }) => modRevision <= revision);",
    to: "history.at(-1);",
  },
  301: {
    rule: "a new leader restarts the TTL of a floating lease instead of expiring it",
    file: "src/server/lease/lessor.ts",
    from: "if (deadlineMs === undefined) return leader.promotedAtMs + ttlSeconds * 1000;",
    to: "if (deadlineMs === undefined) return leader.promotedAtMs;",
  },
  304: {
    rule: "the lease clock never goes backwards",
    file: "src/server/lease/lessor.ts",
    from: "if (leaseTimeMs > this.#leaseTimeMs) this.#leaseTimeMs = leaseTimeMs;",
    to: "this.#leaseTimeMs = leaseTimeMs;",
  },
  409: {
    rule: "the last voter cannot be removed",
    file: "src/server/state/membership.ts",
    from: "if (this.#isLastVoter(known!)) throw",
    to: "if (this.#isLastVoter(known!) && known!.isLearner) throw",
  },
  410: {
    rule: "an entry counts as applied only when all of its changes are complete",
    file: "src/server/state/state-machine.ts",
    from: "return this.store.isWriting ? this.#previousEntry : this.#lastEntry;",
    to: "return this.#lastEntry;",
  },
  412: {
    rule: "a malformed log entry does not crash the member",
    file: "src/server/state/decode-entry.ts",
    from: "if (error instanceof UnknownFieldError && isMessage(message)) throw error;",
    to: "if (isMessage(message) || data.length > 0) throw error;",
  },
  413: {
    rule: "the state machine rejects a transaction that reads too many keys",
    file: "src/server/state/state-machine.ts",
    from: "if (!spec.isWithinKeyLimit(command, this)) throw",
    to: "if (this.#lastEntry === undefined) throw",
  },
  514: {
    rule: "a synced watcher is not cancelled when a very large commit is compacted",
    file: "src/server/watch/watcher.ts",
    from: "return pin === undefined && nextRevision",
    to: "return nextRevision",
  },
  518: {
    rule: "the keys of a lease are deleted in time slices",
    file: "src/server/mvcc/store.ts",
    from: "if (keys.length <= perSlice) for",
    to: "if (keys.length > 0) for",
  },
  519: {
    rule: "a large result is sorted in time slices",
    file: "src/server/mvcc/range/sort.ts",
    from: "if (records.length <= perSliceMax) return",
    to: "if (records.length > 0) return",
  },
  520: {
    rule: "a reader that pauses compaction waits for the compaction batch in progress",
    file: "src/server/mvcc/compaction.ts",
    from: "return { begun: this.#lastBatch, release };",
    to: "return { begun: Promise.resolve(), release };",
  },
  601: {
    rule: "client connections are limited, so that file descriptors remain for the member's files",
    file: "src/server/api/transport/connection-limiter.ts",
    from: "if (this.#count >= this.#countMax) {",
    to: "if (this.#count < 0) {",
  },
  603: {
    rule: "if creating an HTTP request listener fails, the next request tries again",
    file: "src/server/api/http/lazy-listener.ts",
    from: "if (creating === attempt) creating = undefined;",
    to: "",
  },
  611: {
    rule: "a forced recovery skips the revisions that the lost members may have used",
    file: "src/server/state/timelines.ts",
    from: "firstRevisionAt(timeMs, Math.max(revisionKnown, pending?.revisionKnown ?? 0))",
    to: "committedRevision + 1",
  },
  612: {
    rule: "the fork revision of a forced recovery covers only entries that are known to be committed",
    file: "src/server/bootstrap/force-new-cluster.ts",
    from: "entries.filter(({ index }) => index <= hardState.commit)",
    to: "entries",
  },
  621: {
    rule: "a learner's read request does not confirm the leader",
    file: "src/server/raft/protocol/leader.ts",
    from: "isQuorumWith(raft, [request.from])",
    to: "(isQuorumWith(raft, [request.from]) || tracker.get(request.from)?.isLearner === true)",
  },
  622: {
    rule: "a voter's read request confirms the leader only if the two form a quorum",
    file: "src/server/raft/protocol/leader.ts",
    from: "isQuorumWith(raft, [request.from])",
    to: "tracker.isVoter(request.from)",
  },
  623: {
    rule: "a read request of an older term does not confirm the leader",
    file: "src/server/raft/protocol/leader.ts",
    from: "request.readTerm === raft.term",
    to: "request.readTerm <= raft.term",
  },
  624: {
    rule: "a follower's read does not get a commit index that an older term has left",
    file: "src/server/raft/protocol/leader.ts",
    from: "if (raft.hasCommittedInTerm()) confirmRead(raft, request);",
    to: "if (raft.hasCommittedInTerm() || request.readTerm === raft.term) confirmRead(raft, request);",
  },
  701: {
    rule: "a peer that is missing from a replayed membership is not treated as departed",
    file: "src/server/peer/admission/admission.ts",
    from: "const dropped = all.filter((id) => status.isRemoved(id));",
    to: 'const dropped = all.filter((id) => status.isRemoved(id) || (this.#known.has(id) && !ids.includes(id)));\n    const check = this.checkRequest.bind(this);\n    if (dropped.length > 0) {\n      this.checkRequest = (peer, credential) =>\n        dropped.includes(peer.from) && !this.#known.has(peer.from) && !this.#options.status().isRemoved(peer.from)\n          ? { isAdmitted: false, rule: "unknown-member", status: 404, message: "departed", stop: undefined }\n          : check(peer, credential);\n    }',
  },
};
