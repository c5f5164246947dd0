import assert from "node:assert/strict";
import {
  decodeMemberAddResponse,
  decodeMemberListResponse,
  encodeMemberAddRequest,
  encodeMemberListRequest,
  encodeMemberPromoteRequest,
  encodeMemberRemoveRequest,
  encodeMemberUpdateRequest,
} from "../../../../../src/codec/index.ts";
import { RequestError } from "../../../../../src/lib/errors.ts";
import { ScriptedMembers } from "../../../../support/scripted-members.ts";
import { failReads, startTestNode, stub, type TestNode } from "../../../../support/test-node.ts";
import { FakeApi } from "../fake-call.ts";

const PATH = "/etcdserverpb.Cluster/MemberList";

describe("The Cluster gRPC service", () => {
  let node: TestNode;
  let cluster: ScriptedMembers;
  beforeEach(async () => {
    node = await startTestNode();
    cluster = new ScriptedMembers(node);
  });

  it("lists the members in id order, with a header that has no revision", async () => {
    const response = decodeMemberListResponse(
      await new FakeApi(node).call(PATH, encodeMemberListRequest({ linearizable: false })),
    );
    assert.deepEqual(
      response.members.map((member) => member.id),
      [2n, 9n, node.memberId],
    );
    assert.deepEqual(response.header, {
      clusterId: node.clusterId,
      memberId: node.memberId,
      revision: 0,
      raftTerm: node.term,
    });
    assert.equal(node.barriers, 0);
  });

  it("waits until the member is up to date before it serves a linearizable MemberList request", async () => {
    const api = new FakeApi(node);
    await api.call(PATH, encodeMemberListRequest({ linearizable: true }));
    assert.equal(node.barriers, 1);
    failReads(node, new RequestError("leaderChanged"));
    await api.rejects(PATH, encodeMemberListRequest({ linearizable: true }), "leaderChanged");
  });

  const newMember = { peerUrls: ["http://127.0.0.1:4380"], isLearner: true };
  const changes: [string, Buffer][] = [
    ["/etcdserverpb.Cluster/MemberAdd", encodeMemberAddRequest(newMember)],
    ["/etcdserverpb.Cluster/MemberRemove", encodeMemberRemoveRequest({ id: 2n })],
    ["/etcdserverpb.Cluster/MemberUpdate", encodeMemberUpdateRequest({ id: 2n, peerUrls: ["http://a:1"] })],
    ["/etcdserverpb.Cluster/MemberPromote", encodeMemberPromoteRequest({ id: 2n })],
  ];

  it("adds a member and returns it together with all members", async () => {
    const response = decodeMemberAddResponse(await new FakeApi(node).call(...changes[0]!));
    assert.deepEqual(cluster.changes, [["add", newMember.peerUrls, true]]);
    assert.deepEqual(response.member, { id: 77n, name: "", clientUrls: [], ...newMember });
    assert.deepEqual(
      response.members.map((member) => member.id),
      [2n, 9n, 77n, node.memberId],
    );
    assert.equal(response.header?.revision, 0);
  });

  it("removes, updates and promotes a member and returns the resulting membership", async () => {
    const api = new FakeApi(node);
    for (const [path, request] of changes.slice(1).reverse()) {
      const { members, header } = decodeMemberListResponse(await api.call(path, request));
      assert.deepEqual(
        members.map((member) => member.id),
        path.endsWith("Remove") ? [9n, node.memberId] : [2n, 9n, node.memberId],
        path,
      );
      assert.deepEqual([header?.revision, header?.raftTerm], [0, node.term]);
      if (path.endsWith("Update")) assert.deepEqual(members[0]?.peerUrls, ["http://a:1"]);
    }
    assert.deepEqual(cluster.changes, [
      ["promote", 2n],
      ["update", 2n, ["http://a:1"]],
      ["remove", 2n],
    ]);
  });

  it("rejects invalid peer URLs without attempting the change", async () => {
    const api = new FakeApi(node);
    for (const peerUrls of [[], ["localhost:2380"], ["http://a"], ["http://a:1/x"]]) {
      const add = encodeMemberAddRequest({ peerUrls, isLearner: false });
      await api.rejects("/etcdserverpb.Cluster/MemberAdd", add, "memberUrlsInvalid");
      const update = encodeMemberUpdateRequest({ id: 2n, peerUrls });
      await api.rejects("/etcdserverpb.Cluster/MemberUpdate", update, "memberUrlsInvalid");
    }
    assert.deepEqual(cluster.changes, []);
  });

  it("passes the error on to the client if a membership change is rejected", async () => {
    for (const code of ["unhealthy", "memberNotEnoughStarted", "peerUrlExists", "learnerTooMany"] as const) {
      cluster.error = new RequestError(code);
      for (const [path, request] of changes) await new FakeApi(node).rejects(path, request, code);
    }
  });

  it("rejects membership changes and MemberList requests if the serving member is a learner", async () => {
    stub(node, { isLearner: true });
    const api = new FakeApi(node);
    for (const [path, request] of changes) await api.rejects(path, request, "learner");
    await api.rejects(PATH, encodeMemberListRequest({ linearizable: false }), "learner");
    assert.deepEqual(cluster.changes, []);
  });
});
