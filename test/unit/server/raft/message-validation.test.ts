import assert from "node:assert/strict";
import * as fc from "fast-check";
import { StorageFailure } from "../../../../src/lib/errors.ts";
import {
  emptyConfState,
  entryType,
  LOCAL_APPEND,
  type Message,
  type MessageType,
  messageType,
} from "../../../../src/server/raft/index.ts";
import { validateMessage } from "../../../../src/server/raft/message-validation.ts";
import { makeMessage } from "../../../../src/server/raft/messages.ts";
import { assertCpuMsBelow } from "../../../support/harness/test-clock.ts";
import { TestCluster } from "./cluster.ts";

const END = Number.MAX_SAFE_INTEGER;
const nothing = new Uint8Array(0);
const entry = (index: number, term: number) => ({ index, term, type: 0 as const, data: nothing });

/**
 * Generates small numbers near the members' real terms and indexes, and large numbers near the safe integer
 * limit.
 */
const number = fc.oneof(fc.nat(12), fc.constantFrom(2 ** 32, 2 ** 52, END - 2 ** 32, END - 1, END));
const bytes = fc.constantFrom(nothing, new Uint8Array(3), new Uint8Array(8).fill(255), new Uint8Array(12));
const ids = fc.array(fc.constantFrom(0n, 1n, 2n, 3n, 9n), { maxLength: 4 });

const hostile = fc.record({
  type: fc.constantFrom(...Object.values(messageType)),
  from: fc.constantFrom(2n, 2n, 3n, 1n, 9n, 0n, LOCAL_APPEND),
  term: number,
  logTerm: number,
  index: number,
  commit: number,
  reject: fc.boolean(),
  rejectHint: number,
  context: bytes,
  entries: fc.array(fc.record({ index: number, term: number, type: fc.constantFrom(0, 1, 2), data: bytes }), {
    maxLength: 3,
  }),
  hasSnapshot: fc.boolean(),
  confState: fc.record({
    voters: ids,
    learners: ids,
    votersOutgoing: ids,
    learnersNext: ids,
    autoLeave: fc.boolean(),
  }),
});

describe("Raft message validation", () => {
  it("lets no random peer message crash a member, except a heartbeat which proves that the member has lost log entries", async () => {
    const runs = Number(process.env["METASTORE_RAFT_RUNS"] ?? 300);
    const schedule = fc.array(
      fc.oneof({ weight: 4, arbitrary: hostile }, { weight: 1, arbitrary: fc.nat(12) }),
      { minLength: 5, maxLength: 60, size: "max" },
    );
    await fc.assert(
      fc.property(schedule, (steps) => {
        const cluster = new TestCluster(3);
        for (const text of ["a", "b", "c"]) cluster.propose(text);
        const target = cluster.member(1);
        // A random append can contain a malformed membership change, which a later message commits.
        target.skipsMalformedChanges = true;
        for (const step of steps) {
          if (typeof step === "number") {
            for (let i = 0; i < step; i++) target.raw.tick();
          } else {
            const { hasSnapshot, confState, ...fields } = step;
            const metadata = { index: fields.index, term: fields.logTerm, confState };
            const snapshot = hasSnapshot ? { metadata, data: Buffer.from("[]") } : undefined;
            try {
              target.raw.receive(
                makeMessage({ ...(fields as Partial<Message>), type: fields.type, to: 1n, snapshot }),
              );
            } catch (error) {
              // The only permitted fatal error is a heartbeat that shows the member has lost acknowledged
              // entries.
              if (!(error instanceof StorageFailure) || fields.type !== messageType.heartbeat) throw error;
              const { log } = target.raw.state;
              assert.ok(fields.commit > log.lastIndex() || fields.logTerm !== log.term(fields.commit));
            }
          }
          const { term } = target.raw;
          for (let i = 0; i < 3; i++) {
            target.collect();
            target.sync();
          }
          assert.ok(
            target.raw.term >= term && Number.isSafeInteger(target.raw.term + 1),
            "the term must not decrease or overflow",
          );
        }
      }),
      { numRuns: runs },
    );
  });

  it("gives a specific reason when it rejects a message", () => {
    const cluster = new TestCluster(3);
    const leader = cluster.elect();
    const { state } = leader.raw;
    const { term } = state;
    const last = state.log.lastIndex();
    const from = leader.id === 2n ? 3n : 2n;
    const reasonFor = (type: MessageType, fields: Partial<Message>): string =>
      validateMessage(state, makeMessage({ type, from, to: leader.id, term, ...fields })) ?? "";
    const { app, appResp, heartbeat, prop, readIndex, vote, snap, hup, storageAppendResp } = messageType;
    assert.match(reasonFor(vote, { from: 0n }), /not a valid member id/);
    assert.match(reasonFor(vote, { from: leader.id }), /from this member itself/);
    assert.match(reasonFor(vote, { term: 0 }), /no term/);
    assert.match(reasonFor(vote, { term: term + 2 ** 32 + 1 }), /too far ahead/);
    assert.match(reasonFor(vote, { term: END }), /too far ahead/);
    assert.match(reasonFor(prop, { entries: [entry(0, 0)] }), /must have Raft term 0/);
    assert.match(reasonFor(prop, { term: 0 }), /proposal has no entries/);
    assert.match(reasonFor(readIndex, { term: 0 }), /exactly one entry/);
    assert.match(
      reasonFor(app, { index: 3, logTerm: 1, entries: [entry(5, 1)] }),
      /not have consecutive indexes/,
    );
    assert.match(
      reasonFor(app, { index: 3, logTerm: 2, entries: [entry(4, 1)] }),
      /lower term than the entry before/,
    );
    assert.match(
      reasonFor(app, { index: 3, logTerm: 1, entries: [entry(4, term + 1)] }),
      /higher term than the message/,
    );
    assert.match(reasonFor(heartbeat, { commit: END }), /beyond the end of the log/);
    assert.match(reasonFor(appResp, { index: last + 1 }), /beyond the end of the leader's log/);
    assert.match(reasonFor(snap, {}), /carries no snapshot/);
    for (const type of [hup, storageAppendResp]) assert.match(reasonFor(type, {}), /only within a member/);
    const membersOf = (voters: bigint[], learners: bigint[]): string => {
      const confState = { ...emptyConfState, voters, learners };
      return reasonFor(snap, { snapshot: { metadata: { index: 9, term, confState }, data: nothing } });
    };
    assert.match(membersOf([1n, 2n], [2n]), /membership is invalid/);
    assert.match(membersOf([], []), /membership is invalid/);
    assert.equal(membersOf([1n, 2n], [3n]), "");
  });

  it("lets a new member adopt the term of a cluster that a restore has moved far ahead", () => {
    const { id, raw } = new TestCluster(3).member(1);
    raw.state.term = 0;
    const heartbeatOf = (term: number) =>
      makeMessage({ type: messageType.heartbeat, from: 9n, to: id, term });
    assert.equal(validateMessage(raw.state, heartbeatOf(Math.floor(END / 1_000))), undefined);
    assert.match(validateMessage(raw.state, heartbeatOf(END)) ?? "", /too far ahead/);
  });

  it("stops a member if a heartbeat's commit index is beyond the end of its log", () => {
    const cluster = new TestCluster(3);
    const leader = cluster.elect();
    const follower = cluster.member(leader.id === 1n ? 2 : 1);
    const last = follower.raw.state.log.lastIndex();
    const heartbeat = (fields: Partial<Message>): Message =>
      makeMessage({
        type: messageType.heartbeat,
        from: leader.id,
        to: follower.id,
        term: leader.raw.term,
        ...fields,
      });
    follower.raw.receive(heartbeat({ commit: last }));
    follower.raw.receive(heartbeat({ commit: last + 1, term: leader.raw.term - 1 }));
    assert.equal(follower.raw.state.log.committed, last, "a heartbeat from an earlier term must be ignored");
    const memberAddedSince = 9n;
    for (const from of [leader.id, memberAddedSince]) {
      assert.throws(() => follower.raw.receive(heartbeat({ commit: last + 1, from })), {
        name: "StorageFailure",
        message: new RegExp(
          `has lost entries of its log: the log ends at index ${last}, .* acknowledged index ${last + 1} to leader ${from}$`,
        ),
      });
    }
  });

  it("stops a follower if a heartbeat and the follower's log disagree on the term of the committed entry", () => {
    const cluster = new TestCluster(3);
    const leader = cluster.elect();
    const follower = cluster.member(leader.id === 1n ? 2 : 1);
    const { log, term } = follower.raw.state;
    const commit = log.lastIndex();
    const [heartbeat] = leader.raw.outgoing([
      makeMessage({ type: messageType.heartbeat, from: leader.id, to: follower.id, term, commit }),
    ]) as [Message];
    assert.equal(heartbeat.logTerm, log.term(commit));
    follower.raw.receive(heartbeat);
    assert.throws(() => follower.raw.receive({ ...heartbeat, logTerm: term + 1, term: term + 1 }), {
      name: "StorageFailure",
      message: new RegExp(
        `its entry ${commit} has term ${term}, .* that entry with term ${term + 1} to leader ${leader.id}$`,
      ),
    });
  });

  it("delivers a committed membership change that is malformed, so that the applier can skip it", () => {
    const cluster = new TestCluster(3);
    cluster.propose("a");
    const follower = [...cluster.members.values()].find(({ raw }) => !raw.isLeader)!;
    follower.skipsMalformedChanges = true;
    const { term, leader: from, log } = follower.raw.state;
    const index = log.lastIndex();
    const entries = [{ index: index + 1, term, type: entryType.confChange, data: Buffer.of(0xff) }];
    const append = { type: messageType.app, from, to: follower.id, term, index, logTerm: term, entries };
    follower.raw.receive(makeMessage({ ...append, commit: index + 1 }));
    for (let i = 0; i < 3; i++) {
      follower.collect();
      follower.sync();
    }
    assert.equal(follower.appliedIndex, index + 1);
    assert.deepEqual(follower.confState.voters, [1n, 2n, 3n]);
  });

  it("validates a snapshot that lists 40,000 members without comparing all pairs", () => {
    const target = new TestCluster(3).member(1);
    const ids = Array.from({ length: 40_000 }, (_, i) => BigInt(i + 1));
    const half = ids.length / 2;
    const joint = {
      voters: ids.slice(half),
      votersOutgoing: ids.slice(0, half),
      learnersNext: ids.slice(0, half),
    };
    const mixed = { voters: ids.slice(half), learners: ids.slice(0, half) };
    for (const part of [{ voters: ids }, { learners: ids }, mixed, joint]) {
      const metadata = { index: 100, term: 9, confState: { ...emptyConfState, ...part } };
      const snapshot = { metadata, data: nothing };
      const message = makeMessage({ type: messageType.snap, from: 2n, to: 1n, term: 9, snapshot });
      assertCpuMsBelow(1_000, () => target.raw.validateMessage(message));
    }
  });
});
