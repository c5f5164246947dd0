import assert from "node:assert/strict";
import { mock } from "node:test";
import {
  alarmAction,
  alarmType,
  decodeAlarmResponse,
  decodeDowngradeResponse,
  decodeHashKvResponse,
  decodeHashResponse,
  decodeHeaderOnlyResponse,
  decodeStatusResponse,
  downgradeAction,
  encodeAlarmRequest,
  encodeDowngradeRequest,
  encodeHashKvRequest,
  encodeMoveLeaderRequest,
} from "../../../../../../src/codec/index.ts";
import { RequestError } from "../../../../../../src/lib/errors.ts";
import { ETCD_API_VERSION } from "../../../../../../src/server/api/index.ts";
import { EMPTY_STORE_BYTES } from "../../../../../../src/server/api/services/maintenance/maintenance-service.ts";
import { ScriptedMembers } from "../../../../../support/scripted-members.ts";
import { raiseAlarm, startTestNode, stub, type TestNode } from "../../../../../support/test-node.ts";
import { FakeApi } from "../../fake-call.ts";
import { putRequest } from "../../requests.ts";

const MAINTENANCE = "/etcdserverpb.Maintenance";
const empty = Buffer.alloc(0);

describe("Maintenance service", () => {
  let node: TestNode;
  let api: FakeApi;

  beforeEach(async () => {
    node = await startTestNode();
    api = new FakeApi(node);
  });

  const status = async () => decodeStatusResponse(await api.call(`${MAINTENANCE}/Status`, empty));

  it("reports the member's state", async () => {
    node.kv.put(putRequest("a", "1"));
    stub(node, { quotaBytes: 12_345, raftIndex: 7, appliedIndex: 6 });
    const stats = node.kv.stats();
    assert.deepEqual(await status(), {
      header: { clusterId: node.clusterId, memberId: node.memberId, revision: 2, raftTerm: node.term },
      version: ETCD_API_VERSION,
      dbSize: EMPTY_STORE_BYTES + stats.sizeBytes,
      leader: node.memberId,
      raftIndex: 7,
      raftTerm: node.term,
      raftAppliedIndex: 6,
      errors: [],
      dbSizeInUse: EMPTY_STORE_BYTES + stats.sizeBytes,
      isLearner: false,
      storageVersion: "3.7.0",
      dbSizeQuota: 12_345,
      downgradeInfo: { enabled: false, targetVersion: "" },
    });
  });

  it("rejects a downgrade to 3.6 or to a malformed version, and accepts a cancellation", async () => {
    const downgradeRequest = (action: number, version: string) => encodeDowngradeRequest({ action, version });
    const path = `${MAINTENANCE}/Downgrade`;
    for (const action of [downgradeAction.validate, downgradeAction.enable]) {
      for (const earlier of ["3.6", "3.6.0", "3.6.0-rc.1"])
        await api.rejects(path, downgradeRequest(action, earlier), "downgradeVersionInvalid");
      await api.rejects(path, downgradeRequest(action, "three"), "downgradeVersionMalformed");
    }
    const response = decodeDowngradeResponse(
      await api.call(path, downgradeRequest(downgradeAction.cancel, "")),
    );
    assert.equal(response.version, "3.7");
    assert.equal(response.header?.revision, node.kv.currentRevision);
    await assert.rejects(api.call(path, downgradeRequest(7, "3.6")), {
      message: "etcdserver: unknown method",
    });
  });

  it("lists a missing leader and the active alarms in the errors of Status", async () => {
    stub(node, { leaderId: 0n });
    await raiseAlarm(node, 1_234n, alarmType.noSpace);
    await raiseAlarm(node, 0n, alarmType.corrupt);
    const response = await status();
    assert.deepEqual(response.errors, [
      "etcdserver: no leader",
      "memberID:1234 alarm:NOSPACE",
      "alarm:CORRUPT",
    ]);
    assert.equal(response.leader, 0n);
  });

  it("raises, lists and clears alarms through the Raft log", async () => {
    const alarm = async (action: number, type: number) =>
      decodeAlarmResponse(
        await api.call(
          `${MAINTENANCE}/Alarm`,
          encodeAlarmRequest({ action, memberId: node.memberId, alarm: type }),
        ),
      ).alarms;
    const raised = [{ memberId: node.memberId, alarm: alarmType.noSpace }];
    assert.deepEqual(await alarm(alarmAction.activate, alarmType.noSpace), raised);
    assert.deepEqual(await alarm(alarmAction.get, alarmType.none), raised);
    assert.deepEqual(await alarm(alarmAction.deactivate, alarmType.noSpace), raised);
    assert.deepEqual(await alarm(alarmAction.deactivate, alarmType.noSpace), []);
    assert.equal(node.commands.length, 4);
  });

  it("rejects raising an alarm for an unknown member or alarm type, but allows clearing such an alarm", async () => {
    const request = (action: number, memberId: bigint, alarm: number) =>
      encodeAlarmRequest({ action, memberId, alarm });
    const { activate, deactivate } = alarmAction;
    await api.rejects(`${MAINTENANCE}/Alarm`, request(activate, 1_000n, alarmType.noSpace), "memberNotFound");
    await api.rejects(`${MAINTENANCE}/Alarm`, request(activate, node.memberId, 7), "alarmTypeUnknown");
    assert.equal(node.commands.length, 0);
    await api.call(`${MAINTENANCE}/Alarm`, request(deactivate, 1_000n, 7));
    await api.call(`${MAINTENANCE}/Alarm`, request(activate, 0n, alarmType.corrupt));
    assert.equal(node.commands.length, 2);
  });

  it("returns the hash at a revision from HashKV and the current hash from Hash", async () => {
    node.kv.put(putRequest("a", "1"));
    node.kv.put(putRequest("a", "2"));
    const hash = async (revision: number) =>
      decodeHashKvResponse(await api.call(`${MAINTENANCE}/HashKV`, encodeHashKvRequest({ revision })));
    const current = await hash(0);
    assert.deepEqual([current.hashRevision, current.compactRevision, current.header?.revision], [3, -1, 3]);
    assert.notEqual((await hash(2)).hash, current.hash);
    await api.rejects(`${MAINTENANCE}/HashKV`, encodeHashKvRequest({ revision: 9 }), "futureRevision");
    const whole = decodeHashResponse(await api.call(`${MAINTENANCE}/Hash`, empty));
    assert.equal(whole.hash, current.hash);
    assert.equal(whole.header?.raftTerm, node.term);
  });

  it("defragments and responds without a header", async () => {
    const defragment = mock.method(node.defragmenter, "defragment");
    assert.deepEqual(await api.call(`${MAINTENANCE}/Defragment`, empty), empty);
    assert.equal(defragment.mock.callCount(), 1);
  });

  it("rejects a defragmentation with RESOURCE_EXHAUSTED if the disk is nearly full", async () => {
    node.defragmenter.defragment = () =>
      Promise.reject(Object.assign(new Error("not enough space"), { code: "ENOSPC" }));
    await assert.rejects(api.call(`${MAINTENANCE}/Defragment`, empty), {
      grpc: 8,
      message: "not enough space",
    });
  });

  it("transfers leadership and responds without a header", async () => {
    const members = new ScriptedMembers(node);
    const response = await api.call(`${MAINTENANCE}/MoveLeader`, encodeMoveLeaderRequest({ targetId: 9n }));
    assert.deepEqual(decodeHeaderOnlyResponse(response), { header: undefined });
    assert.deepEqual(members.changes, [["moveLeader", 9n]]);
    assert.equal(node.leaderId, 9n);
  });

  it("rejects MoveLeader on a follower or learner, and reports a failed transfer", async () => {
    const members = new ScriptedMembers(node);
    const request = encodeMoveLeaderRequest({ targetId: 9n });
    for (const leaderId of [0n, 9n]) {
      stub(node, { leaderId });
      await api.rejects(`${MAINTENANCE}/MoveLeader`, request, "notLeader");
    }
    assert.deepEqual(members.changes, []);
    stub(node, { leaderId: node.memberId });
    for (const code of ["badLeaderTransferee", "leaderTransferTimeout"] as const) {
      members.error = new RequestError(code);
      await api.rejects(`${MAINTENANCE}/MoveLeader`, request, code);
    }
    stub(node, { isLearner: true });
    await api.rejects(`${MAINTENANCE}/MoveLeader`, request, "learner");
  });
});
