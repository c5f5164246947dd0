import assert from "node:assert/strict";
import { settleIo, until } from "../../../../support/harness/polling.ts";
import {
  PeerFixture,
  peersOf,
  snapshotMessage,
  startWithPeers,
  stateOf,
  type TestMember,
} from "../peer-fixture.ts";

const endless = function* (): Generator<Buffer> {
  for (;;) yield Buffer.alloc(10_000);
};

describe("SendScheduler (outgoing snapshot transfers)", () => {
  const fixture = new PeerFixture();
  afterEach(() => fixture.close());

  /**
   * Makes `member` stall every incoming snapshot after its first chunk. Returns a counter of the transfers
   * that have started.
   */
  function stallSnapshots(member: TestMember): { begun: number } {
    const held = { begun: 0 };
    member.handler.onSnapshot = async (_message, chunks) => {
      held.begun++;
      for await (const _ of chunks) await new Promise(() => {});
    };
    return held;
  }

  it("rejects a second snapshot for a peer that is still receiving the first", async () => {
    const [a, b] = await fixture.cluster(2);
    const held = stallSnapshots(b!);
    const [first, second] = [stateOf(endless()), stateOf(endless())];
    a!.network.sendSnapshot(snapshotMessage(1n, 2n, 7, 3), first);
    await until(() => held.begun === 1, "the first transfer has started");
    a!.network.sendSnapshot(snapshotMessage(1n, 2n, 8, 3), second);
    await until(() => a!.handler.snapshotsSent.length === 1, "the second transfer is reported");
    assert.deepEqual([first.closes(), second.closes()], [0, 1]);
  });

  it("aborts a running transfer when Raft sends the same peer a snapshot from a later term, so that a retry can deliver the newer one", async () => {
    const [a, b] = await fixture.cluster(2);
    const held = stallSnapshots(b!);
    const [first, second, third] = [stateOf(endless()), stateOf(endless()), stateOf([Buffer.from("x")])];
    a!.network.sendSnapshot(snapshotMessage(1n, 2n, 7, 3), first);
    await until(() => held.begun === 1, "the first transfer has started");
    a!.network.sendSnapshot(snapshotMessage(1n, 2n, 8, 4), second);
    await until(() => a!.handler.snapshotsSent.length === 2, "both transfers are reported");
    assert.deepEqual([first.closes(), second.closes()], [1, 1]);
    b!.handler.onSnapshot = async (_message, chunks) => {
      for await (const _ of chunks);
    };
    a!.network.sendSnapshot(snapshotMessage(1n, 2n, 8, 4), third);
    await until(() => a!.handler.snapshotsSent.length === 3, "the third transfer is reported");
    assert.equal(a!.handler.snapshotsSent[2]!.succeeded, true);
  });

  it("runs at most snapshotSendsMax transfers concurrently across all peers", async () => {
    const [a, ...others] = await fixture.cluster(4);
    const held = others.map(stallSnapshots);
    const states = others.map(() => stateOf(endless()));
    for (const [i, state] of states.entries())
      a!.network.sendSnapshot(snapshotMessage(1n, BigInt(i + 2)), state);
    await until(() => a!.handler.snapshotsSent.length === 1, "the third transfer is reported");
    assert.deepEqual(a!.handler.snapshotsSent, [{ peer: 4n, succeeded: false }]);
    await until(
      () => held.filter(({ begun }) => begun === 1).length === 2,
      "the other transfers have started",
    );
    assert.deepEqual(
      states.map((state) => state.closes()),
      [0, 0, 1],
    );
  });

  it("aborts a transfer if the peer is removed from the cluster", async () => {
    const [a, b] = await fixture.cluster(2);
    const held = stallSnapshots(b!);
    const state = stateOf(endless());
    a!.network.sendSnapshot(snapshotMessage(1n, 2n), state);
    await until(() => held.begun === 1, "begun");
    a!.removedIds.add(2n);
    a!.network.setPeers([]);
    await until(() => a!.handler.snapshotsSent.length === 1, "the outcome is reported");
    assert.equal(a!.handler.snapshotsSent[0]!.succeeded, false);
    assert.equal(state.closes(), 1);
  });

  it("backs off exponentially and logs the reason if the peer's disk is full", async () => {
    const [a, b] = await fixture.cluster(2, { limits: { snapshotRetryMsMin: 60, snapshotRetryMsMax: 120 } });
    b!.handler.onSnapshot = async () => {
      throw Object.assign(new Error("full"), { code: "ENOSPC" });
    };
    // Like Raft, send the next snapshot as soon as a failure is reported.
    const { snapshotSent } = a!.handler;
    a!.handler.snapshotSent = (peer, succeeded) => {
      snapshotSent.call(a!.handler, peer, succeeded);
      a!.network.sendSnapshot(snapshotMessage(1n, 2n), stateOf(endless()));
    };
    a!.network.sendSnapshot(snapshotMessage(1n, 2n), stateOf(endless()));
    const logged = () =>
      a!.log.lines.filter(({ message }) => message === "failed to send a snapshot to a peer");
    await until(() => logged().length >= 3);
    a!.handler.snapshotSent = snapshotSent;
    const failures = logged();
    assert.deepEqual(
      failures.slice(0, 3).map(({ fields }) => fields.retryMs),
      [60, 120, 120],
    );
    assert.match(
      String(failures[0]!.fields.reason),
      /status 507: .*not have enough disk space .*; free space on it/,
    );
  });

  it("ends the retry delay after a disk-full error when the peer reconnects, since the peer may now have disk space", async () => {
    const limits = { snapshotRetryMsMin: 60_000 };
    const [a, b] = await fixture.cluster(2, { limits });
    b!.handler.onSnapshot = async () => {
      throw Object.assign(new Error("full"), { code: "ENOSPC" });
    };
    a!.network.sendSnapshot(snapshotMessage(1n, 2n), stateOf([Buffer.from("x")]));
    await until(() => a!.log.count("failed to send a snapshot to a peer") === 1, "the failure is logged");
    await settleIo();
    assert.deepEqual(a!.handler.snapshotsSent, []);
    await b!.network.close();
    const again = await fixture.member(2n, { limits });
    startWithPeers(again, [a!, again]);
    a!.network.setPeers(peersOf([again], 1n));
    await until(() => a!.handler.snapshotsSent.length === 1, "the outcome is reported");
    assert.deepEqual(a!.handler.snapshotsSent, [{ peer: 2n, succeeded: false }]);
  });

  it("reports the start and end of a transfer in the metrics of both sides", async () => {
    const [a, b] = await fixture.cluster(2);
    a!.network.sendSnapshot(snapshotMessage(1n, 2n), stateOf([Buffer.from("x")]));
    await until(() => a!.handler.snapshotsSent.length === 1, "the outcome is reported");
    await settleIo();
    assert.equal(a!.metrics.of(2n).snapshotsSent.inFlight.value, 0);
    assert.equal(a!.metrics.of(2n).snapshotsSent.successes.value, 1);
    assert.equal(b!.metrics.of(1n).snapshotsReceived.inFlight.value, 0);
    assert.equal(b!.metrics.of(1n).snapshotsReceived.successes.value, 1);
  });
});
