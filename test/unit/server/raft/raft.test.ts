import assert from "node:assert/strict";
import type { LogFields } from "../../../../src/lib/logger.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import {
  confChangeType,
  emptyConfState,
  emptyHardState,
  entryType,
  LOCAL_APPEND,
  MemoryLog,
  type Message,
  messageType,
  type RaftConfig,
  RawNode,
  role,
} from "../../../../src/server/raft/index.ts";
import { type MessageFields, makeMessage } from "../../../../src/server/raft/messages.ts";

const NO_CONTEXT = new Uint8Array(0);

/**
 * Creates member 1 of a cluster with voters 1, 2 and 3. Its log ends at index 10 in term 1. The test acts as
 * the other members.
 */
function setUp(config: Partial<RaftConfig> = {}) {
  const stable = new MemoryLog();
  stable.reset(10, 1);
  const lines: LogFields[] = [];
  const at = (level: string) => (message: string, fields?: LogFields) => {
    lines.push({ level, message, ...fields });
  };
  const raw = new RawNode({
    id: 1n,
    electionTicks: 10,
    stableLog: stable,
    hardState: emptyHardState,
    confState: { ...emptyConfState, voters: [1n, 2n, 3n] },
    applyBytesMax: 1_000_000,
    uncommittedBytesMax: 1_000_000,
    prng: createPrng(1),
    log: { debug() {}, info: at("info"), warn: at("warn"), error: at("error") },
    ...config,
  });
  const receive = (fields: MessageFields) =>
    raw.tryStep(makeMessage({ to: 1n, from: 2n, term: raw.term, ...fields }));
  /**
   * Processes all pending Readys, completing writes and applies immediately. Returns the messages for other
   * members.
   */
  const collect = (): Message[] => {
    const out: Message[] = [];
    while (raw.hasReady()) {
      for (const message of raw.ready().messages) {
        if (message.type === messageType.storageAppend) stable.append(message.entries);
        else if (message.type !== messageType.storageApply) out.push(message);
        for (const response of message.responses) {
          if (response.to === 1n) raw.step(response);
          else out.push(response);
        }
      }
    }
    return out;
  };
  const lead = (): void => {
    raw.campaign();
    collect();
    receive({ type: messageType.voteResp });
    collect();
    assert.equal(raw.role, role.leader);
  };
  return { raw, stable, lines, receive, collect, lead };
}

describe("Raft: incoming messages", () => {
  it("rejects local message types from a peer", () => {
    const { raw, receive } = setUp();
    for (const type of [
      messageType.hup,
      messageType.beat,
      messageType.checkQuorum,
      messageType.storageAppendResp,
    ]) {
      assert.equal(receive({ type }), "localMessage");
    }
    assert.equal(receive({ type: messageType.storageAppendResp, from: LOCAL_APPEND }), undefined);
    assert.equal(raw.role, role.follower);
  });

  it("rejects a response from a member that is not in the configuration", () => {
    const { raw, receive, collect } = setUp();
    raw.campaign();
    collect();
    assert.equal(receive({ type: messageType.voteResp, from: 9n }), "peerNotFound");
    assert.equal(raw.role, role.candidate);
  });

  it("drops a forwarded proposal if there is no leader", () => {
    const { receive } = setUp();
    const entries = [{ term: 0, index: 0, type: entryType.normal, data: Buffer.from("a") }];
    assert.equal(receive({ type: messageType.prop, term: 0, entries }), "proposalDropped");
  });

  it("drops a proposal with a malformed configuration change, and throws on an empty proposal", () => {
    const { raw, lines, receive, lead } = setUp();
    lead();
    const last = raw.lastIndex;
    for (const type of [entryType.confChange, entryType.confChangeV2]) {
      const entries = [
        { term: 0, index: 0, type: entryType.normal, data: Buffer.from("a") },
        { term: 0, index: 0, type, data: new Uint8Array(1) },
      ];
      assert.equal(receive({ type: messageType.prop, term: 0, entries }), "proposalDropped");
    }
    assert.equal(raw.lastIndex, last);
    assert.equal(lines.at(-1)?.["message"], "dropped a proposal with a malformed membership change");
    assert.throws(
      () => receive({ type: messageType.prop, term: 0, entries: [] }),
      /proposal without entries/,
    );
  });

  it("replaces a proposed configuration change with an empty entry if an earlier change is still pending", () => {
    const { raw, stable, receive, collect, lead } = setUp();
    lead();
    receive({ type: messageType.appResp, index: 11 });
    collect();
    const change = { type: confChangeType.addNode, nodeId: 4n, context: NO_CONTEXT };
    raw.proposeConfChange(change);
    assert.equal(raw.state.pendingConfIndex, 12);
    const data = Buffer.from("a");
    const confChange = { term: 0, index: 0, type: entryType.confChangeV2, data: Buffer.alloc(5) };
    const entries = [{ term: 0, index: 0, type: entryType.normal, data }, confChange];
    receive({ type: messageType.prop, term: 0, entries });
    collect();
    assert.deepEqual(
      stable.entries(12, 15, 1_000).map(({ type }) => type),
      [entryType.confChange, entryType.normal, entryType.normal],
    );
  });

  it("throws if a heartbeat's commit index is beyond the end of the log", () => {
    const { receive } = setUp();
    assert.throws(
      () => receive({ type: messageType.heartbeat, term: 1, commit: 11 }),
      /may be corrupt or truncated/,
    );
  });

  it("ignores a snapshot message without a snapshot, and a malformed read index response", () => {
    const { raw, receive } = setUp();
    receive({ type: messageType.snap, term: 1 });
    assert.equal(raw.committed, 10);
    receive({ type: messageType.readIndexResp, index: 10 });
    assert.equal(raw.ready().readStates.length, 0);
  });

  it("ignores messages that do not apply to its role", () => {
    const { raw, receive, collect, lead } = setUp();
    receive({ type: messageType.appResp, index: 10 });
    receive({ type: messageType.voteResp });
    assert.equal(raw.role, role.follower);
    lead();
    collect();
    for (const type of [
      messageType.voteResp,
      messageType.timeoutNow,
      messageType.app,
      messageType.heartbeat,
    ]) {
      receive({ type });
    }
    assert.deepEqual([raw.role, collect()], [role.leader, []]);
  });
});

/** Returns one entry for each given term, starting at index 11. */
function tail(...terms: number[]) {
  return terms.map((term, i) => ({ term, index: 11 + i, type: entryType.normal, data: Buffer.from("a") }));
}

describe("Raft: divergent logs", () => {
  it("makes a follower that rejects an append report the last index at which its log may match the leader's", () => {
    const { receive, collect } = setUp();
    receive({ type: messageType.app, term: 3, index: 10, logTerm: 1, entries: tail(1, 3, 3, 3) });
    collect();
    receive({ type: messageType.app, term: 4, index: 14, logTerm: 2 });
    const [rejection] = collect();
    assert.deepEqual(
      [rejection?.reject, rejection?.index, rejection?.rejectHint, rejection?.logTerm],
      [true, 14, 11, 1],
    );
    receive({ type: messageType.app, term: 4, index: 20, logTerm: 4 });
    const [short] = collect();
    assert.deepEqual([short?.index, short?.rejectHint, short?.logTerm], [20, 14, 3]);
  });

  it("makes the leader skip back over entries with a higher term than the follower reported in its rejection", () => {
    const { raw, receive, collect, lead } = setUp();
    receive({ type: messageType.app, term: 3, index: 10, logTerm: 1, entries: tail(1, 3, 3) });
    collect();
    lead();
    receive({ type: messageType.appResp, reject: true, index: 13, rejectHint: 13, logTerm: 2 });
    const [probe] = collect();
    assert.deepEqual([probe?.index, probe?.logTerm, probe?.entries.length], [11, 1, 3]);
    // If the hint has no term, the leader continues from the hinted index.
    receive({ type: messageType.appResp, reject: true, index: 11, rejectHint: 10 });
    assert.equal(collect()[0]?.index, 10);
    assert.equal(raw.role, role.leader);
  });

  it("makes the leader stop pipelining appends to a follower that rejects one", () => {
    const { raw, receive, collect, lead } = setUp();
    lead();
    collect();
    receive({ type: messageType.appResp, index: 11 });
    for (const text of ["a", "b"]) raw.propose(Buffer.from(text));
    collect();
    const peer = () => raw.status().peers.find(({ id }) => id === 2n);
    assert.deepEqual([peer()?.state, peer()?.next], ["replicate", 14]);
    receive({ type: messageType.appResp, reject: true, index: 11, rejectHint: 9 });
    assert.equal(peer()?.state, "replicate", "a stale rejection must be ignored");
    receive({ type: messageType.appResp, reject: true, index: 13, rejectHint: 10 });
    assert.deepEqual([peer()?.state, peer()?.next, peer()?.isPaused], ["probe", 12, true]);
    assert.deepEqual(
      collect().map(({ index, entries }) => [index, entries.length]),
      [[11, 2]],
    );
  });

  it("does not mark a rewritten entry as durable when the disk write of its earlier copy completes", () => {
    const { raw, receive, collect } = setUp();
    const append = (term: number, entryTerm: number): Message => {
      receive({ type: messageType.app, term, index: 10, logTerm: 1, entries: tail(entryTerm) });
      const messages = raw.ready().messages;
      return messages.find(({ type }) => type === messageType.storageAppend)!;
    };
    const first = append(2, 2);
    append(3, 3);
    append(4, 2);
    for (const response of first.responses) if (response.to === 1n) raw.step(response);
    assert.equal(
      raw.state.log.unstable.length,
      1,
      "the entry must stay unstable while the third write is in flight",
    );
    collect();
  });
});

describe("Raft: timers", () => {
  it("campaigns after a random delay of one to two election timeouts", () => {
    const needed = new Set<number>();
    for (let seed = 1; seed <= 50; seed++) {
      const { raw } = setUp({ prng: createPrng(seed) });
      let ticks = 0;
      for (; raw.role === role.follower; ticks++) raw.tick();
      assert.ok(ticks >= 10 && ticks < 20, `${ticks} ticks, seed ${seed}`);
      needed.add(ticks);
    }
    assert.ok(needed.size > 5, "the timeouts must vary with the seed");
  });

  it("sends heartbeats every heartbeatTicks as the leader", () => {
    const { raw, collect, lead } = setUp({ heartbeatTicks: 3 });
    lead();
    const beats: number[] = [];
    for (let tick = 1; tick <= 9; tick++) {
      raw.tick();
      if (collect().some(({ type }) => type === messageType.heartbeat)) beats.push(tick);
    }
    assert.deepEqual(beats, [3, 6, 9]);
  });

  it("steps down if checkQuorum is on and it has not heard from a quorum for an election timeout", () => {
    const { raw, receive, collect, lead } = setUp({ checkQuorum: true });
    lead();
    receive({ type: messageType.heartbeatResp });
    collect();
    for (let tick = 0; tick < 10; tick++) raw.tick();
    assert.equal(raw.role, role.leader, "one of the two followers is enough for a quorum");
    for (let tick = 0; tick < 10; tick++) raw.tick();
    assert.deepEqual([raw.role, raw.leader, raw.isLeader], [role.follower, 0n, false]);
  });
});

describe("Raft: startup and status", () => {
  it("resumes from the configured applied index, which must not exceed the commit index", () => {
    const stable = new MemoryLog();
    stable.append(
      [1, 2, 3].map((index) => ({ term: 1, index, type: entryType.normal, data: Buffer.from("a") })),
    );
    const hardState = { term: 1, vote: 0n, commit: 2 };
    const { raw } = setUp({ stableLog: stable, hardState, applied: 1 });
    assert.deepEqual([raw.applied, raw.committed, raw.lastIndex], [1, 2, 3]);
    assert.deepEqual(
      raw.ready().committedEntries.map(({ index }) => index),
      [2],
    );
    assert.throws(() => setUp({ stableLog: stable, hardState, applied: 3 }), /out of range/);
  });

  it("uses the snapshot's index if the hard state has a lower commit index", () => {
    assert.equal(setUp({ hardState: { term: 1, vote: 0n, commit: 3 } }).raw.committed, 10);
    assert.throws(() => setUp({ hardState: { term: 1, vote: 0n, commit: 11 } }), /entries were lost/);
  });

  it("bootstraps only with at least one member and an empty log", () => {
    const join = { type: confChangeType.addNode, nodeId: 1n, context: NO_CONTEXT };
    const { raw } = setUp({ stableLog: new MemoryLog(), confState: emptyConfState });
    assert.throws(() => raw.bootstrap([]), /at least one member/);
    raw.bootstrap([join]);
    assert.deepEqual(raw.ready().hardState, { term: 1, vote: 0n, commit: 1 });
    assert.throws(() => raw.bootstrap([join]), /an empty log/);
  });

  it("reports its status, and includes peer progress only as the leader", () => {
    const { raw, lead } = setUp();
    assert.deepEqual(raw.status().peers, []);
    lead();
    const { id, softState, hardState, applied, leadTransferee, confState, peers } = raw.status();
    assert.deepEqual([id, applied, leadTransferee], [1n, 10, 0n]);
    assert.deepEqual(
      [softState, hardState],
      [
        { leader: 1n, role: role.leader },
        { term: 1, vote: 1n, commit: 10 },
      ],
    );
    assert.deepEqual(
      [confState.voters, peers.map((peer) => [peer.id, peer.match, peer.next, peer.state])],
      [
        [1n, 2n, 3n],
        [
          [1n, 11, 12, "replicate"],
          [2n, 0, 11, "probe"],
          [3n, 0, 11, "probe"],
        ],
      ],
    );
  });
});

describe("Raft: synchronous storage writes", () => {
  it("requires a call to advance() between two calls to ready(), unless writes are asynchronous", () => {
    const { raw } = setUp({ asyncStorageWrites: false });
    raw.campaign();
    raw.ready();
    assert.throws(() => raw.ready(), /before the previous batch was reported as done/);
    raw.advance();
    raw.advance();
    assert.throws(() => setUp().raw.advance(), /asynchronous storage writes/);
  });
});

describe("RaftState.send", () => {
  it("throws if a vote request has no term, or if an append message already has a term or is addressed to its sender", () => {
    const { state } = setUp().raw;
    assert.throws(
      () => state.send({ type: messageType.vote, to: 2n }),
      /must set the term of a message of type vote/,
    );
    assert.throws(
      () => state.send({ type: messageType.app, to: 2n, term: 3 }),
      /must not set the term of a message of type app/,
    );
    assert.throws(
      () => state.send({ type: messageType.app, to: 1n }),
      /must not send itself a message of type app/,
    );
  });
});

describe("The log lines of the Raft core", () => {
  it("name the silent peers when a leader steps down for lack of a quorum", () => {
    const { raw, lines, lead } = setUp({ checkQuorum: true });
    lead();
    for (let tick = 0; tick < 10; tick++) raw.tick();
    assert.deepEqual(lines.at(-1), {
      level: "warn",
      message: "stepping down as the leader because too few voters have responded recently",
      term: 1,
      silentPeers: [2n, 3n],
    });
  });

  it("give the reason why a candidate gets no vote", () => {
    const { lines, receive } = setUp({ checkQuorum: true });
    const reasonFor = (fields: Partial<MessageFields>): unknown => {
      receive({ type: messageType.vote, from: 3n, term: 2, index: 10, logTerm: 1, ...fields });
      return lines.at(-1)?.["reason"];
    };
    assert.equal(reasonFor({ index: 9 }), "the candidate's log is behind this member's");
    assert.equal(reasonFor({ type: messageType.preVote, term: 1 }), "the candidate's term is outdated");
    receive({ type: messageType.heartbeat });
    assert.equal(reasonFor({}), "this member already has a vote or a leader in this term");
    assert.equal(reasonFor({ term: 3 }), "the current leader is still active");
  });

  it("report a leadership transfer that times out, once", () => {
    const { raw, lines, lead } = setUp();
    lead();
    raw.transferLeader(3n);
    for (let tick = 0; tick < 30; tick++) raw.tick();
    assert.deepEqual(
      lines.filter(({ level }) => level === "warn"),
      [
        {
          level: "warn",
          message: "the leadership transfer timed out; this member remains the leader",
          to: 3n,
        },
      ],
    );
  });

  it("do not grow with the requests that arrive while there is no leader", () => {
    const { raw, lines } = setUp();
    const count = lines.length;
    assert.equal(raw.propose(Buffer.from("a")), false);
    raw.transferLeader(2n);
    assert.equal(lines.length, count);
  });
});
