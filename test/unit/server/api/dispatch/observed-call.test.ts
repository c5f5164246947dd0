import assert from "node:assert/strict";
import { encodeRangeRequest, encodeWatchRequest } from "../../../../../src/codec/index.ts";
import { codeNameOf } from "../../../../../src/lib/errors.ts";
import { FakeApi } from "../fake-call.ts";
import { FakeNode } from "../fake-node.ts";
import { rangeRequest, watchCreate } from "../requests.ts";

describe("An observed call", () => {
  const node = new FakeNode();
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

  it("is told of as it begins, and with its code when it ends, whatever it answers", async () => {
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

  it("ends once where it is a stream that its caller leaves", () => {
    const path = "/etcdserverpb.Watch/Watch";
    const stream = api.open(path);
    stream.receive(encodeWatchRequest({ case: "create", request: watchCreate("k") }));
    assert.deepEqual(seen, [`${path} begins`]);
    stream.context.cancel();
    assert.deepEqual(seen, [`${path} begins`, `${path} ends: Canceled`]);
  });
});
