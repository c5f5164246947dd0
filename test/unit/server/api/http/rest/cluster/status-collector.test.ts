import assert from "node:assert/strict";
import { alarmType } from "../../../../../../../src/codec/index.ts";
import { RequestError } from "../../../../../../../src/lib/errors.ts";
import { limits } from "../../../../../../../src/lib/limits.ts";
import { StatusCollector } from "../../../../../../../src/server/api/http/rest/cluster/status-collector.ts";
import { createStatusReport } from "../../../../../../../src/server/api/services/maintenance/status-report.ts";
import { SimClock } from "../../../../../../simulation/environment/clock.ts";
import { ScriptedMembers } from "../../../../../../support/scripted-members.ts";
import { raiseAlarm, startTestNode, stub, type TestNode } from "../../../../../../support/test-node.ts";

const OTHER = 2n;

describe("Collection of all members' status", () => {
  let node: TestNode;
  let cluster: ScriptedMembers;
  /** Produces the other member's report. */
  let respond: (timeoutMs: number) => Promise<Uint8Array>;
  let calls: number;
  let clock: SimClock;
  let collector: StatusCollector;
  beforeEach(async () => {
    node = await startTestNode({ memberId: 9n });
    cluster = new ScriptedMembers(node);
    cluster.list = cluster.list.filter(({ id }) => id <= 9n);
    respond = () => createStatusReport(node, async () => "");
    calls = 0;
    stub(node, { network: { ...node.network, connectedSinceMs: () => 0 } });
    stub(node.peerRpc, {
      statusReportOf: (member, timeoutMs) => {
        if (member !== OTHER) return createStatusReport(node, async () => "");
        calls++;
        return respond(timeoutMs);
      },
    });
    clock = new SimClock();
    collector = new StatusCollector(node, clock);
  });

  const timeOut = (timeoutMs: number): Promise<Uint8Array> =>
    new Promise((_resolve, reject) => clock.after(timeoutMs, () => reject(new RequestError("timeout"))));

  /** Runs a new collection and returns the other member's sample. */
  async function sampleOfOther() {
    clock.advance(limits.clusterStatusIntervalMsMin);
    const pending = collector.status();
    clock.advance(limits.clusterStatusTimeoutMs);
    const [other, own] = (await pending).members;
    assert.ok(other !== undefined && own?.status !== undefined);
    return other;
  }

  it("returns the members in the order of their ids, with the alarms and the time of the collection", async () => {
    await raiseAlarm(node, 9n, alarmType.noSpace);
    await raiseAlarm(node, 0n, alarmType.corrupt);
    const { members, ...cluster } = await collector.status();
    assert.deepEqual(cluster, {
      clusterId: "123456789abcdef",
      memberId: "9",
      time: "2023-11-14T22:13:20.000Z",
      alarms: [
        { memberId: "9", type: "NOSPACE" },
        { memberId: "0", type: "CORRUPT" },
      ],
    });
    assert.deepEqual(
      members.map(({ id, endpoint, status }) => [id, endpoint, status?.leaderId]),
      [
        ["2", "127.0.0.1:2379", "9"],
        ["9", "127.0.0.1:2379", "9"],
      ],
    );
  });

  it("starts at most one collection per clusterStatusIntervalMsMin", async () => {
    await Promise.all([collector.status(), collector.status()]);
    clock.advance(limits.clusterStatusIntervalMsMin - 1);
    await collector.status();
    assert.equal(calls, 1);
    clock.advance(1);
    await collector.status();
    assert.equal(calls, 2);
  });

  it("shares a collection in progress, however long it takes", async () => {
    respond = timeOut;
    const first = collector.status();
    clock.moveBy(60_000);
    const second = collector.status();
    clock.advance(0);
    assert.equal(await first, await second);
    assert.equal(calls, 1);
  });

  it("marks a member as late at its first status timeout, but not at the next one in a row", async () => {
    await collector.status();
    respond = timeOut;
    for (const isLate of [true, false]) {
      const other = await sampleOfOther();
      assert.deepEqual([other.failure, other.isLate, other.status], ["request timed out", isLate, undefined]);
    }
  });

  it("distinguishes members that give no status, are down, or have never started", async () => {
    respond = () => Promise.reject(new RequestError("timeoutConnectionLost"));
    assert.equal((await sampleOfOther()).failure, "connected, but no status");
    stub(node.network, { connectedSinceMs: () => undefined });
    assert.equal((await sampleOfOther()).failure, "not connected");
    cluster.list = cluster.list.map((member) => ({ ...member, name: "", clientUrls: [] }));
    const { failure, endpoint } = await sampleOfOther();
    assert.deepEqual([failure, endpoint], ["not started", "-"]);
  });

  it("reports an invalid status report as that member's failure", async () => {
    for (const text of ["", "{", "null", '{"status":{"term":"1"}}']) {
      respond = async () => Buffer.from(text);
      assert.equal((await sampleOfOther()).failure, "invalid status report", text);
    }
  });

  it("drops unknown fields of a report, so that a report cannot replace the member's id", async () => {
    const report = JSON.parse(Buffer.from(await respond(0)).toString());
    const newer = { id: "ff", status: { ...report.status, added: 1 } };
    respond = async () => Buffer.from(JSON.stringify(newer));
    const { id, status } = await sampleOfOther();
    assert.deepEqual([id, status], ["2", report.status]);
  });
});
