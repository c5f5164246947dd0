import assert from "node:assert/strict";
import { type ErrorName, RequestError } from "../../../../../src/lib/errors.ts";
import { LeaderForwarding } from "../../../../../src/server/node/leader/leader-forwarding.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { partialNode } from "../../../../support/partial-node.ts";

function setUp() {
  const clock = new SimClock();
  const raw = { isLeader: false, leader: 0n };
  const state = {
    isEnded: false,
    raft: raw,
    clock,
    requestTimeoutMs: 100,
    settings: { heartbeatIntervalMs: 10 },
  };
  const forwarding = new LeaderForwarding(partialNode(state));
  const requested: string[] = [];
  const here = async (): Promise<string> => {
    requested.push("here");
    return "done here";
  };
  const there = async (leader: bigint): Promise<string> => {
    requested.push(`member ${leader}`);
    return "done there";
  };
  const pass = async (durationMs: number): Promise<void> => {
    for (let i = 0; i < durationMs; i += 10) {
      clock.advance(10);
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  return { raw, state, forwarding, requested, here, there, pass };
}

const rejection = (code: ErrorName) => (error: unknown) =>
  error instanceof RequestError && error.code === code;

describe("Forwarding of operations to the leader", () => {
  it("runs the operation locally on the leader and forwards it from a follower", async () => {
    const { raw, forwarding, requested, here, there } = setUp();
    raw.isLeader = true;
    assert.equal(await forwarding.run(here, there), "done here");
    raw.isLeader = false;
    raw.leader = 7n;
    assert.equal(await forwarding.run(here, there), "done there");
    assert.deepEqual(requested, ["here", "member 7"]);
  });

  for (const code of ["notLeader", "stopped"] as const) {
    it(`retries an operation on the next leader if the first leader returns the error ${code}`, async () => {
      const { raw, forwarding, requested, here, there, pass } = setUp();
      const done = forwarding.run(here, async (leader) => {
        if (leader === 7n) {
          requested.push("member 7 rejects");
          raw.leader = 8n;
          throw new RequestError(code);
        }
        return await there(leader);
      });
      await pass(30);
      assert.deepEqual(requested, []);
      raw.leader = 7n;
      await pass(20);
      assert.equal(await done, "done there");
      assert.deepEqual(requested, ["member 7 rejects", "member 8"]);
    });
  }

  it("retries an idempotent operation on the new leader if the old one does not respond", async () => {
    const { raw, forwarding, requested, here, there, pass } = setUp();
    raw.leader = 7n;
    const done = forwarding.runIdempotent(here, (leader) =>
      leader === 7n ? new Promise(() => {}) : there(leader),
    );
    await pass(20);
    forwarding.leaderChanged();
    await pass(20);
    raw.leader = 0n;
    forwarding.leaderChanged();
    await pass(20);
    assert.deepEqual(requested, []);
    raw.leader = 8n;
    forwarding.leaderChanged();
    await pass(20);
    assert.equal(await done, "done there");
    assert.deepEqual(requested, ["member 8"]);
  });

  it("forwards an idempotent operation that is still waiting locally when this member stops being the leader", async () => {
    const { raw, forwarding, requested, there, pass } = setUp();
    Object.assign(raw, { isLeader: true, leader: 1n });
    void forwarding.runIdempotent(() => new Promise<string>(() => {}), there);
    Object.assign(raw, { isLeader: false, leader: 8n });
    forwarding.leaderChanged();
    await pass(30);
    assert.deepEqual(requested, ["member 8"]);
  });

  it('retries a non-idempotent operation after a "not leader" error, but not if the leader stopped while running it', async () => {
    const { raw, forwarding, requested, here, there, pass } = setUp();
    raw.leader = 7n;
    const stopped = forwarding.runAtMostOnce(here, async () => {
      raw.leader = 8n;
      throw new RequestError("stopped");
    });
    await assert.rejects(stopped, rejection("timeoutLeaderFailed"));
    const done = forwarding.runAtMostOnce(here, async (leader) => {
      if (leader === 7n) return await there(leader);
      raw.leader = 7n;
      throw new RequestError("notLeader");
    });
    await pass(20);
    assert.equal(await done, "done there");
    assert.deepEqual(requested, ["member 7"]);
  });

  it('fails an operation if no leader is found in time, if this member stops, or if the leader returns an error such as "lease not found"', async () => {
    const { raw, state, forwarding, here, there, pass } = setUp();
    const timedOut = assert.rejects(forwarding.run(here, there), rejection("timeout"));
    await pass(110);
    await timedOut;
    const ended = assert.rejects(forwarding.run(here, there), rejection("stopped"));
    state.isEnded = true;
    await pass(10);
    await ended;
    state.isEnded = false;
    raw.leader = 7n;
    const rejected = forwarding.run(here, () => Promise.reject(new RequestError("leaseNotFound")));
    await assert.rejects(rejected, rejection("leaseNotFound"));
  });

  it("rejects a forwarded operation if this member is not the leader", async () => {
    const { raw, forwarding, requested, here } = setUp();
    await assert.rejects(forwarding.runLocally(here), rejection("notLeader"));
    assert.deepEqual(requested, []);
    raw.isLeader = true;
    assert.equal(await forwarding.runLocally(here), "done here");
  });
});
