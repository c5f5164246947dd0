import assert from "node:assert/strict";
import type { ResponseHeader } from "../../../../src/codec/index.ts";
import { completeHeader, headerAt } from "../../../../src/server/api/response-header.ts";
import { startTestNode } from "../../../support/test-node.ts";
import { putRequest } from "./requests.ts";

const node = await startTestNode();

describe("etcd's ResponseHeader", () => {
  const member = { clusterId: node.clusterId, memberId: node.memberId, raftTerm: node.term };

  it("is filled in with the cluster id, member id and Raft term, and keeps its revision", () => {
    const header: ResponseHeader = { clusterId: 0n, memberId: 0n, revision: 42, raftTerm: 0 };
    completeHeader({ header }, node);
    assert.deepEqual(header, { ...member, revision: 42 });
    assert.deepEqual(headerAt(0, node), { ...member, revision: 0 });
  });

  it("is added, with the current revision, to a response that has no header", () => {
    node.kv.put(putRequest("a", "1"));
    const response = { header: undefined };
    completeHeader(response, node);
    assert.deepEqual(response.header, { ...member, revision: 2 });
  });
});
