import assert from "node:assert/strict";
import { alarmType } from "../../../../../../../src/codec/index.ts";
import { RequestError } from "../../../../../../../src/lib/errors.ts";
import { limits } from "../../../../../../../src/lib/limits.ts";
import { StatusCollector } from "../../../../../../../src/server/api/http/rest/cluster/status-collector.ts";
import { createStatusReport } from "../../../../../../../src/server/api/services/maintenance/status-report.ts";
import { SimClock } from "../../../../../../simulation/environment/clock.ts";
import { FakeNode } from "../../../fake-node.ts";

const OTHER = 2n;

/** A member of a cluster of two, with a replaceable response from the other member. */
class Node extends FakeNode {
  isConnected = true;
  calls = 0;
  respond: (timeoutMs: number) => Promise<Uint8Array> = () => createStatusReport(this, async () => "");

  constructor() {
    super(9n);
    this.memberList = this.memberList.filter(({ id }) => id <= 9n);
  }

  override statusReportOf(member: bigint, timeoutMs: number): Promise<Uint8Array> {
    if (member !== OTHER) return super.statusReportOf(member, timeoutMs);
    this.calls++;
    return this.respond(timeoutMs);
  }

  override isConnectedTo(): boolean {
    return this.isConnected;
  }
}

describe("Collection of all members' status", () => {
  let node: Node;
  let clock: SimClock;
  let collector: StatusCollector;
  beforeEach(() => {
    node = new Node();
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
    node.activeAlarms.push(
      { memberId: 9n, alarm: alarmType.noSpace },
      { memberId: 0n, alarm: alarmType.corrupt },
    );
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
    assert.equal(node.calls, 1);
    clock.advance(1);
    await collector.status();
    assert.equal(node.calls, 2);
  });

  it("shares a collection in progress, however long it takes", async () => {
    node.respond = timeOut;
    const first = collector.status();
    clock.moveBy(60_000);
    const second = collector.status();
    clock.advance(0);
    assert.equal(await first, await second);
    assert.equal(node.calls, 1);
  });

  it("marks a member as late at its first status timeout, but not at the next one in a row", async () => {
    await collector.status();
    node.respond = timeOut;
    for (const isLate of [true, false]) {
      const other = await sampleOfOther();
      assert.deepEqual([other.failure, other.isLate, other.status], ["request timed out", isLate, undefined]);
    }
  });

  it("distinguishes members that run an older release, are down, or have never started", async () => {
    node.respond = () => Promise.reject(new RequestError("timeoutConnectionLost"));
    assert.match((await sampleOfOther()).failure ?? "", /older release/);
    node.isConnected = false;
    assert.equal((await sampleOfOther()).failure, "not connected");
    node.memberList = node.memberList.map((member) => ({ ...member, name: "", clientUrls: [] }));
    const { failure, endpoint } = await sampleOfOther();
    assert.deepEqual([failure, endpoint], ["not started", "-"]);
  });

  it("reports an invalid status report as that member's failure", async () => {
    for (const text of ["", "{", "null", '{"status":{"term":"1"}}']) {
      node.respond = async () => Buffer.from(text);
      assert.equal((await sampleOfOther()).failure, "invalid status report", text);
    }
  });

  it("drops unknown fields of a report, so that a report cannot replace the member's id", async () => {
    const report = JSON.parse(Buffer.from(await node.respond(0)).toString());
    const newer = { id: "ff", status: { ...report.status, added: 1 } };
    node.respond = async () => Buffer.from(JSON.stringify(newer));
    const { id, status } = await sampleOfOther();
    assert.deepEqual([id, status], ["2", report.status]);
  });
});
