import assert from "node:assert/strict";
import { encodeRangeRequest, encodeWatchRequest } from "../../../../../src/codec/index.ts";
import { codeNameOf } from "../../../../../src/lib/errors.ts";
import { startTestNode } from "../../../../support/test-node.ts";
import { FakeApi } from "../fake-call.ts";
import { rangeRequest, watchCreate } from "../requests.ts";

const node = await startTestNode();

describe("observedCall (wraps a gRPC handler to observe its calls)", () => {
  const seen: string[] = [];
  const api = new FakeApi(node, {
    tracer: (path) => () => {
      seen.push(`${path} begins`);
      return (code) => void seen.push(`${path} ends: ${codeNameOf(code)}`);
    },
  });
  beforeEach(() => {
    seen.length = 0;
  });
  after(() => node.watchHub.close());

  it("reports the start and the status code of both successful and failed calls", async () => {
    await api.call("/etcdserverpb.KV/Range", encodeRangeRequest(rangeRequest("a")));
    await api.rejects("/etcdserverpb.KV/Range", encodeRangeRequest(rangeRequest("")), "emptyKey");
    const path = "/etcdserverpb.KV/Range";
    assert.deepEqual(seen, [
      `${path} begins`,
      `${path} ends: OK`,
      `${path} begins`,
      `${path} ends: InvalidArgument`,
    ]);
  });

  it("reports the end of a stream once when the client cancels it", () => {
    const path = "/etcdserverpb.Watch/Watch";
    const stream = api.open(path);
    stream.receive(encodeWatchRequest({ case: "create", request: watchCreate("k") }));
    assert.deepEqual(seen, [`${path} begins`]);
    stream.context.cancel();
    assert.deepEqual(seen, [`${path} begins`, `${path} ends: Canceled`]);
  });
});
