import assert from "node:assert/strict";
import { decodeCommitTimesResponse, encodeCommitTimesRequest } from "../../../../../src/codec/index.ts";
import { grpcCode } from "../../../../../src/lib/errors.ts";
import { limits } from "../../../../../src/lib/limits.ts";
import { startTestNode, type TestNode } from "../../../../support/test-node.ts";
import { referenceCodec } from "../../../codec/reference.ts";
import { FakeApi, FakeContext } from "../fake-call.ts";

describe("The gRPC service that maps revisions to commit times (History)", () => {
  let node: TestNode;

  beforeEach(async () => {
    node = await startTestNode();
    node.commitTimes.restore(Buffer.alloc(0));
  });

  afterEach(() => node.watchHub.close());

  async function call(request: Buffer): Promise<Buffer> {
    const method = new FakeApi(node).methods.get("/metastorepb.History/CommitTimes");
    assert.ok(method?.kind === "unary");
    return (await method.handle(request, new FakeContext())) as Buffer;
  }

  it("exchanges the messages that the proto file defines", async () => {
    node.commitTimes.record(5_000);
    const request = referenceCodec("metastorepb.CommitTimesRequest").encode({
      revisions: [1, 2],
      time_ms: 6_000,
    });
    const { header: _, ...response } = referenceCodec("metastorepb.CommitTimesResponse").decode(
      await call(request),
    );
    assert.deepEqual(response, {
      times_ms: ["0", "0"],
      revision: "1",
      oldest_revision: "1",
      oldest_time_ms: "0",
      earliest_time_ms: "5000",
      earliest_revision: "1",
    });
  });

  it("waits for a linearizable read barrier (ReadIndex) before it looks up commit times", async () => {
    node.reads.waitForReadIndex = async () => {
      await Promise.resolve();
      node.commitTimes.record(5_000);
    };
    const response = await call(encodeCommitTimesRequest({ revisions: [], timeMs: 0 }));
    assert.equal(decodeCommitTimesResponse(response).earliestTimeMs, 5_000);
  });

  it("rejects a request with too many revisions", async () => {
    const revisions = Array(limits.commitTimesPerRequestMax + 1).fill(1);
    await assert.rejects(call(encodeCommitTimesRequest({ revisions, timeMs: 0 })), {
      grpc: grpcCode.invalidArgument,
    });
  });
});
