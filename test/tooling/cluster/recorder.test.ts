import assert from "node:assert/strict";
import { MetaStoreError } from "../../../src/client/index.ts";
import { errorTable, grpcCode } from "../../../src/lib/errors.ts";
import { findHistoryDifference } from "../../e2e/cluster/checks/convergence.ts";
import { EventLog } from "../../e2e/cluster/checks/event-log.ts";
import { Recorder } from "../../e2e/cluster/workload/recorder.ts";
import type { EventSeen, ModelRequest } from "../../support/checkers/index.ts";

const request: ModelRequest = { kind: "leaseRevoke", lease: "7" };
const failure = (grpc: number, message: string, outcome: "unknown" | "not-applied") =>
  new MetaStoreError({ grpc, message, endpoint: "m1", outcome });

describe("Recorder (records client operations in cluster tests)", () => {
  it("records a successful operation with its call and return times", async () => {
    const recorder = new Recorder();
    const response = { kind: "done", revision: 3 } as const;
    const result = await recorder.perform("leaseRevoke", 1, request, () => Promise.resolve(response));
    const [operation] = recorder.operations;
    assert.deepEqual(result, { outcome: "ok", response: response });
    assert.deepEqual(operation?.response, response);
    assert.ok(operation!.callMs <= operation!.returnMs && operation!.returnMs < Number.POSITIVE_INFINITY);
  });

  it("records an operation with an unknown outcome as never returning", async () => {
    const recorder = new Recorder();
    const error = failure(grpcCode.deadlineExceeded, "Deadline exceeded", "unknown");
    await recorder.perform("leaseRevoke", 1, request, () => Promise.reject(error));
    assert.equal(recorder.operations[0]?.returnMs, Number.POSITIVE_INFINITY);
    assert.equal(recorder.operations[0]?.response, undefined);
  });

  it("does not record an operation that certainly had no effect", async () => {
    const recorder = new Recorder();
    const error = failure(grpcCode.unavailable, "No connection established", "not-applied");
    await recorder.perform("leaseRevoke", 1, request, () => Promise.reject(error));
    assert.deepEqual(recorder.operations, []);
    assert.equal(recorder.counts.get("leaseRevoke")?.notApplied, 1);
    assert.deepEqual(recorder.nonRetryableErrors, []);
  });

  it("records an error from the state machine as a response with etcd's error text", async () => {
    const recorder = new Recorder();
    const { grpc, text } = errorTable.leaseNotFound;
    const error = failure(grpc, text, "not-applied");
    await recorder.perform("leaseRevoke", 1, request, () => Promise.reject(error));
    assert.deepEqual(recorder.operations[0]?.response, { kind: "rejected", error: text });
    assert.deepEqual(recorder.nonRetryableErrors, []);
  });

  it("keeps a list of the non-retryable errors that operations failed with", async () => {
    const recorder = new Recorder();
    const error = failure(grpcCode.internal, "a defect", "unknown");
    await recorder.perform("leaseRevoke", 1, request, () => Promise.reject(error));
    assert.deepEqual(recorder.nonRetryableErrors, ["INTERNAL: a defect"]);
  });

  it("rethrows an error that does not come from the client library", async () => {
    const defect = new TypeError("undefined is not a function");
    const recorder = new Recorder();
    await assert.rejects(
      recorder.perform("leaseRevoke", 1, request, () => Promise.reject(defect)),
      defect,
    );
  });
});

const put = (key: string, modRevision: number): EventSeen => ({
  type: "put",
  kv: { key, value: `v${modRevision}`, createRevision: modRevision, modRevision, version: 1, lease: "" },
  prev: undefined,
});

describe("The log of watch events that cluster tests collect", () => {
  it("groups events by revision and ignores a revision that it has already received", () => {
    const log = new EventLog();
    log.append([put("a", 2), put("b", 2), put("c", 3)], 1);
    log.append([put("c", 3), put("d", 4)], 2);
    assert.deepEqual(
      log.revisions.map(({ revision, events }) => [revision, events.length]),
      [
        [2, 2],
        [3, 1],
        [4, 1],
      ],
    );
    assert.equal(log.last, 4);
  });

  it("notifies a listener only the first time that a given key is deleted", () => {
    const log = new EventLog();
    const seen: number[] = [];
    log.onDeletion("a", (atMs) => seen.push(atMs));
    const deletion = { ...put("a", 3), type: "delete" as const };
    log.append([put("a", 2), deletion], 5);
    log.append([put("a", 4), { ...put("a", 5), type: "delete" }], 6);
    assert.deepEqual(seen, [5]);
  });

  it("can be compared with a member's history to find the first revision that differs", () => {
    const log = [
      { revision: 2, events: [put("a", 2)] },
      { revision: 3, events: [put("b", 3)] },
    ];
    assert.equal(findHistoryDifference(log, log, 1), undefined);
    assert.equal(findHistoryDifference(log, log.slice(1), 2), undefined);
    assert.match(
      findHistoryDifference(log, log.slice(0, 1), 1) ?? "",
      /log has revision 3.*no further revision/,
    );
    const other = [log[0]!, { revision: 3, events: [put("c", 3)] }];
    assert.match(findHistoryDifference(log, other, 1) ?? "", /put b=v3.*put c=v3/);
  });
});
