import assert from "node:assert/strict";
import { mock } from "node:test";
import {
  alarmType,
  decodeCompactionResponse,
  decodeDeleteRangeResponse,
  decodePutResponse,
  decodeRangeResponse,
  decodeTxnResponse,
  encodeCompactionRequest,
  encodeDeleteRangeRequest,
  encodePutRequest,
  encodeRangeRequest,
  encodeTxnRequest,
  type TxnRequest,
} from "../../../../../../src/codec/index.ts";
import { EMPTY, fromUtf8, OPEN_END, toUtf8 } from "../../../../../../src/lib/bytes.ts";
import { DecodeError, RequestError } from "../../../../../../src/lib/errors.ts";
import { limits } from "../../../../../../src/lib/limits.ts";
import { defaultConfig } from "../../../../../../src/server/config/index.ts";
import { cpuMsOf } from "../../../../../support/harness/test-clock.ts";
import {
  failNextProposal,
  failReads,
  startTestNode,
  stub,
  type TestNode,
} from "../../../../../support/test-node.ts";
import { FakeApi } from "../../fake-call.ts";
import { putRequest, rangeRequest, txnRequest } from "../../requests.ts";

const KV = "/etcdserverpb.KV";

describe("KV service", () => {
  let node: TestNode;
  let api: FakeApi;

  beforeEach(async () => {
    node = await startTestNode();
    api = new FakeApi(node);
  });

  const put = (key: string, value: string) => api.call(`${KV}/Put`, encodePutRequest(putRequest(key, value)));

  it("proposes a put and responds with a complete header", async () => {
    const { header } = decodePutResponse(await put("a", "1"));
    assert.deepEqual(header, {
      clusterId: node.clusterId,
      memberId: node.memberId,
      revision: 2,
      raftTerm: node.term,
    });
    assert.deepEqual(
      node.commands.map((command) => command.kind),
      ["put"],
    );
  });

  it("accepts a transaction that is nested limits.txnDepthMax levels deep", async () => {
    const nested = (levels: number): TxnRequest =>
      txnRequest({ success: levels === 1 ? [] : [{ case: "txn", request: nested(levels - 1) }] });
    const txn = (levels: number) => api.call(`${KV}/Txn`, encodeTxnRequest(nested(levels)));
    decodeTxnResponse(await txn(limits.txnDepthMax));
  });

  it("catches up with the leader (ReadIndex) before it rejects a serializable read of a future revision", async () => {
    await put("a", "1");
    const future = encodeRangeRequest(rangeRequest("a", { serializable: true, revision: 3 }));
    await assert.rejects(api.call(`${KV}/Range`, future), { code: "futureRevision" });
    assert.equal(node.barriers, 1);
    failReads(node, new RequestError("timeout"));
    await assert.rejects(api.call(`${KV}/Range`, future), { code: "futureRevision" });
    const { waitForReadIndex } = node.reads;
    node.reads.waitForReadIndex = async () => {
      node.reads.waitForReadIndex = waitForReadIndex;
      await put("a", "2");
    };
    assert.equal(decodeRangeResponse(await api.call(`${KV}/Range`, future)).kvs[0]?.value, fromUtf8("2"));
    node.reads.waitForReadIndex = async () => {
      node.reads.waitForReadIndex = waitForReadIndex;
      await put("a", "3");
    };
    const request = rangeRequest("a", { serializable: true, revision: 4 });
    const txn = encodeTxnRequest(txnRequest({ success: [{ case: "range", request }] }));
    assert.equal(decodeTxnResponse(await api.call(`${KV}/Txn`, txn)).header?.revision, 4);
  });

  it("waits for a linearizable read barrier (ReadIndex) unless the read is serializable", async () => {
    await put("a", "1");
    const linearizable = decodeRangeResponse(
      await api.call(`${KV}/Range`, encodeRangeRequest(rangeRequest("a"))),
    );
    assert.deepEqual(
      linearizable.kvs.map((kv) => toUtf8(kv.value)),
      ["1"],
    );
    assert.equal(linearizable.header?.memberId, node.memberId);
    assert.equal(node.barriers, 1);
    failReads(node, new RequestError("timeout"));
    await api.rejects(`${KV}/Range`, encodeRangeRequest(rangeRequest("a")), "timeout");
    await api.call(`${KV}/Range`, encodeRangeRequest(rangeRequest("a", { serializable: true })));
    assert.equal(node.barriers, 2);
  });

  it("deletes a range and reports the number of deleted keys", async () => {
    await put("a", "1");
    await put("b", "2");
    const response = decodeDeleteRangeResponse(
      await api.call(
        `${KV}/DeleteRange`,
        encodeDeleteRangeRequest({ key: fromUtf8("a"), rangeEnd: OPEN_END, prevKv: true }),
      ),
    );
    assert.equal(response.deleted, 2);
    assert.equal(response.prevKvs.length, 2);
    assert.equal(response.header?.revision, 4);
    assert.equal(response.header?.raftTerm, node.term);
  });

  it("proposes a transaction that writes and runs a read-only transaction locally", async () => {
    const write = txnRequest({ success: [{ case: "put", request: putRequest("a", "1") }] });
    const written = decodeTxnResponse(await api.call(`${KV}/Txn`, encodeTxnRequest(write)));
    assert.equal(written.header?.revision, 2);
    assert.equal(written.header?.clusterId, node.clusterId);
    assert.equal(node.commands.length, 1);

    const read = txnRequest({ success: [{ case: "range", request: rangeRequest("a") }] });
    const response = decodeTxnResponse(await api.call(`${KV}/Txn`, encodeTxnRequest(read)));
    assert.equal(response.succeeded, true);
    assert.equal(node.commands.length, 1);
    assert.equal(node.barriers, 1);

    const serializable = txnRequest({
      success: [{ case: "range", request: rangeRequest("a", { serializable: true }) }],
    });
    await api.call(`${KV}/Txn`, encodeTxnRequest(serializable));
    assert.equal(node.barriers, 1);
    await api.call(`${KV}/Txn`, encodeTxnRequest(txnRequest({})));
    assert.equal(node.barriers, 2);
    assert.equal(node.commands.length, 1);
  });

  it("rejects invalid requests without proposing them", async () => {
    await api.rejects(`${KV}/Put`, encodePutRequest(putRequest("", "x")), "emptyKey");
    await api.rejects(
      `${KV}/Put`,
      encodePutRequest(putRequest("a", "x", { ignoreValue: true })),
      "valueProvided",
    );
    await api.rejects(
      `${KV}/Range`,
      encodeRangeRequest(rangeRequest("a", { sortOrder: 9 })),
      "invalidSortOption",
    );
    await api.rejects(
      `${KV}/DeleteRange`,
      encodeDeleteRangeRequest({ key: EMPTY, rangeEnd: EMPTY, prevKv: false }),
      "emptyKey",
    );
    const twice = txnRequest({
      success: [
        { case: "put", request: putRequest("a", "1") },
        { case: "put", request: putRequest("a", "2") },
      ],
    });
    await api.rejects(`${KV}/Txn`, encodeTxnRequest(twice), "duplicateKey");
    assert.equal(node.commands.length, 0);
  });

  it("rejects malformed protobuf with DecodeError", async () => {
    for (const method of ["Range", "Put", "DeleteRange", "Txn", "Compact"]) {
      await assert.rejects(api.call(`${KV}/${method}`, Buffer.from([0x0a, 0xff])), DecodeError, method);
    }
  });

  it("quickly rejects a transaction with a million operations or a thousand nesting levels", async () => {
    const million = txnRequest({
      success: new Array(1_000_000).fill({ case: "range", request: rangeRequest("k") }),
    });
    const bytes = encodeTxnRequest(million);
    const tookMs = await cpuMsOf(async () => {
      await api.rejects(`${KV}/Txn`, bytes, "tooManyOps");
    });
    assert.ok(tookMs < 2_000, `${tookMs} ms of CPU time`);

    let nested = encodeTxnRequest(txnRequest({}));
    for (let depth = 0; depth < 1_000; depth++) nested = field(2, field(4, nested));
    await assert.rejects(api.call(`${KV}/Txn`, nested));
    assert.equal(node.commands.length, 0);
  });

  it("limits the operations of a transaction to txnOpsMax", async () => {
    const small = new FakeApi(node, { config: defaultConfig({ txnOpsMax: 2 }) });
    const three: TxnRequest = txnRequest({
      success: ["a", "b", "c"].map((key) => ({ case: "put", request: putRequest(key, "") })),
    });
    await small.rejects(`${KV}/Txn`, encodeTxnRequest(three), "tooManyOps");
    await api.call(`${KV}/Txn`, encodeTxnRequest(three));
  });

  describe("when the quota is exceeded", () => {
    beforeEach(() => {
      stub(node, { quotaBytes: 0 });
    });

    it("rejects every put with the no-space error, even an invalid one, and raises the NOSPACE alarm only once", async () => {
      const rejections = [
        api.rejects(`${KV}/Put`, encodePutRequest(putRequest("", "x")), "noSpace"),
        api.rejects(`${KV}/Put`, encodePutRequest(putRequest("a", "x")), "noSpace"),
        api.rejects(
          `${KV}/Txn`,
          encodeTxnRequest(txnRequest({ failure: [{ case: "put", request: putRequest("a", "1") }] })),
          "noSpace",
        ),
      ];
      await Promise.all(rejections);
      await api.rejects(`${KV}/Put`, encodePutRequest(putRequest("a", "x")), "noSpace");
      assert.deepEqual(node.commands, [
        { kind: "alarm", request: { action: 1, memberId: node.memberId, alarm: alarmType.noSpace } },
      ]);
      assert.deepEqual(node.state.alarms.list(), [{ memberId: node.memberId, alarm: alarmType.noSpace }]);
    });

    it("still rejects writes if raising the NOSPACE alarm fails, and retries the alarm on the next write", async () => {
      failNextProposal(node, new RequestError("timeout"));
      await api.rejects(`${KV}/Put`, encodePutRequest(putRequest("a", "x")), "noSpace");
      assert.deepEqual(node.state.alarms.list(), []);
      await api.rejects(`${KV}/Put`, encodePutRequest(putRequest("a", "x")), "noSpace");
      assert.equal(node.commands.length, 1);
      assert.equal(node.state.alarms.list().length, 1);
    });

    it("still serves deletes and reads", async () => {
      await api.call(
        `${KV}/DeleteRange`,
        encodeDeleteRangeRequest({ key: fromUtf8("a"), rangeEnd: EMPTY, prevKv: false }),
      );
      await api.call(`${KV}/Range`, encodeRangeRequest(rangeRequest("a")));
      const onlyReads = txnRequest({ success: [{ case: "range", request: rangeRequest("a") }] });
      await api.call(`${KV}/Txn`, encodeTxnRequest(onlyReads));
    });
  });

  describe("Compact", () => {
    const compact = (revision: number, physical: boolean) =>
      api.call(`${KV}/Compact`, encodeCompactionRequest({ revision, physical }));

    it("waits for the old revisions to be removed only if the request sets physical=true", async () => {
      const waits = mock.method(node.kv, "compactionFinished");
      await put("a", "1");
      await put("a", "2");
      const response = decodeCompactionResponse(await compact(2, false));
      assert.equal(response.header?.revision, 3);
      assert.equal(response.header?.memberId, node.memberId);
      assert.equal(waits.mock.callCount(), 0);
      await compact(3, true);
      assert.equal(waits.mock.callCount(), 1);
    });

    it("waits for the running compaction before it rejects a physical=true request for an already compacted revision", async () => {
      const waits = mock.method(node.kv, "compactionFinished");
      await put("a", "1");
      await compact(2, false);
      await api.rejects(
        `${KV}/Compact`,
        encodeCompactionRequest({ revision: 1, physical: true }),
        "compacted",
      );
      assert.equal(waits.mock.callCount(), 1);
    });
  });
});

/** Encodes a length-delimited protobuf field. */
function field(number: number, content: Buffer): Buffer {
  const head = [number * 8 + 2];
  let rest = content.length;
  while (rest >= 128) {
    head.push((rest % 128) + 128);
    rest = Math.floor(rest / 128);
  }
  head.push(rest);
  return Buffer.concat([Buffer.from(head), content]);
}
