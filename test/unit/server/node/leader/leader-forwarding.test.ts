import assert from "node:assert/strict";
import { type ErrorName, RequestError } from "../../../../../src/lib/errors.ts";
import { LeaderForwarding } from "../../../../../src/server/node/leader/leader-forwarding.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";

function setUp() {
  const clock = new SimClock();
  const raw = { isLeader: false, leader: 0n };
  const state = { isEnded: false };
  const isEnded = (): boolean => state.isEnded;
  const leaderOnly = new LeaderForwarding({ raw, clock, timeoutMs: 100, retryMs: 10, isEnded });
  const asked: string[] = [];
  const here = async (): Promise<string> => {
    asked.push("here");
    return "done here";
  };
  const there = async (leader: bigint): Promise<string> => {
    asked.push(`member ${leader}`);
    return "done there";
  };
  const pass = async (durationMs: number): Promise<void> => {
    for (let i = 0; i < durationMs; i += 10) {
      clock.advance(10);
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  return { raw, state, leaderOnly, asked, here, there, pass };
}

const refusal = (code: ErrorName) => (error: unknown) => error instanceof RequestError && error.code === code;

describe("LeaderForwarding", () => {
  it("runs the operation locally on the leader and forwards it from a follower", async () => {
    const { raw, leaderOnly, asked, here, there } = setUp();
    raw.isLeader = true;
    assert.equal(await leaderOnly.run(here, there), "done here");
    raw.isLeader = false;
    raw.leader = 7n;
    assert.equal(await leaderOnly.run(here, there), "done there");
    assert.deepEqual(asked, ["here", "member 7"]);
  });

  for (const code of ["notLeader", "stopped"] as const) {
    it(`waits for a leader and retries on the next one if the first returns ${code}`, async () => {
      const { raw, leaderOnly, asked, here, there, pass } = setUp();
      const done = leaderOnly.run(here, async (leader) => {
        if (leader === 7n) {
          asked.push("member 7 refuses");
          raw.leader = 8n;
          throw new RequestError(code);
        }
        return await there(leader);
      });
      await pass(30);
      assert.deepEqual(asked, []);
      raw.leader = 7n;
      await pass(20);
      assert.equal(await done, "done there");
      assert.deepEqual(asked, ["member 7 refuses", "member 8"]);
    });
  }

  it("retries an idempotent operation on the new leader if the old one does not respond", async () => {
    const { raw, leaderOnly, asked, here, there, pass } = setUp();
    raw.leader = 7n;
    const done = leaderOnly.runIdempotent(here, (leader) =>
      leader === 7n ? new Promise(() => {}) : there(leader),
    );
    await pass(20);
    leaderOnly.leaderChanged();
    await pass(20);
    raw.leader = 0n;
    leaderOnly.leaderChanged();
    await pass(20);
    assert.deepEqual(asked, []);
    raw.leader = 8n;
    leaderOnly.leaderChanged();
    await pass(20);
    assert.equal(await done, "done there");
    assert.deepEqual(asked, ["member 8"]);
  });

  it("does not retry an at-most-once operation if the leader stopped during it, but does after notLeader", async () => {
    const { raw, leaderOnly, asked, here, there, pass } = setUp();
    raw.leader = 7n;
    const stopped = leaderOnly.runAtMostOnce(here, async () => {
      raw.leader = 8n;
      throw new RequestError("stopped");
    });
    await assert.rejects(stopped, refusal("timeoutLeaderFailed"));
    const done = leaderOnly.runAtMostOnce(here, async (leader) => {
      if (leader === 7n) return await there(leader);
      raw.leader = 7n;
      throw new RequestError("notLeader");
    });
    await pass(20);
    assert.equal(await done, "done there");
    assert.deepEqual(asked, ["member 7"]);
  });

  it("rejects with timeout without a leader, with stopped after a stop, and with the leader's own error", async () => {
    const { raw, state, leaderOnly, here, there, pass } = setUp();
    const timedOut = assert.rejects(leaderOnly.run(here, there), refusal("timeout"));
    await pass(110);
    await timedOut;
    const ended = assert.rejects(leaderOnly.run(here, there), refusal("stopped"));
    state.isEnded = true;
    await pass(10);
    await ended;
    state.isEnded = false;
    raw.leader = 7n;
    const refused = leaderOnly.run(here, () => Promise.reject(new RequestError("leaseNotFound")));
    await assert.rejects(refused, refusal("leaseNotFound"));
  });

  it("rejects a forwarded operation if this member is not the leader", async () => {
    const { raw, leaderOnly, asked, here } = setUp();
    await assert.rejects(leaderOnly.runLocally(here), refusal("notLeader"));
    assert.deepEqual(asked, []);
    raw.isLeader = true;
    assert.equal(await leaderOnly.runLocally(here), "done here");
  });
});
