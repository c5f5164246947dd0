import assert from "node:assert/strict";
import { DecodeError, RequestError } from "../../../../../src/lib/errors.ts";
import { type PeerLimits, peerLimits } from "../../../../../src/server/peer/index.ts";
import { Calls, type CallsOptions } from "../../../../../src/server/peer/stream/calls.ts";
import type { CallFrame } from "../../../../../src/server/peer/stream/frame.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";

const empty = new Uint8Array(0);
const request = (id: number, body = empty): CallFrame => ({ id, method: "ask", body, error: "" });
const response = (id: number, error = ""): CallFrame => ({ id, method: "", body: empty, error });
const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

function fixture(limits: Partial<PeerLimits> = {}, execute: CallsOptions["execute"] = async () => empty) {
  const clock = new SimClock();
  const written: CallFrame[] = [];
  const failures: unknown[] = [];
  const exceptions: unknown[] = [];
  const calls = new Calls({
    clock,
    limits: { ...peerLimits, ...limits },
    execute,
    write: (frame) => written.push(frame) > 0,
    onFailure: (_method, error) => failures.push(error),
    onException: (error) => exceptions.push(error),
  });
  /** Makes a call and resolves with "ok" or the error code. */
  const call = (timeoutMs = 1_000, body = empty): Promise<string> =>
    calls.call("ask", body, timeoutMs).then(
      () => "ok",
      (error: RequestError) => error.code,
    );
  return { calls, call, clock, written, failures, exceptions };
}

describe("Remote calls between members", () => {
  it("wait in a queue at the caller while the maximum number of calls (callsInFlightMax) is in flight", async () => {
    const { calls, call, written } = fixture({ callsInFlightMax: 1 });
    const results = [call(), call()];
    assert.equal(written.length, 1);
    calls.receive(response(1));
    calls.receive(response(2));
    assert.deepEqual(await Promise.all(results), ["ok", "ok"]);
  });

  it("are reported as possibly executed after a timeout or disconnect only if they had already been sent", async () => {
    const { calls, call, clock } = fixture({ callsInFlightMax: 1 });
    const timedOut = [call(200), call(100)];
    clock.advance(200);
    assert.deepEqual(await Promise.all(timedOut), ["timeout", "timeoutConnectionLost"]);
    const aborted = [call(), call()];
    calls.abort();
    assert.deepEqual(await Promise.all(aborted), ["timeout", "timeoutConnectionLost"]);
  });

  it("are reported as timed out if the response has an unrecognized error code", async () => {
    const { calls, call } = fixture();
    const names = ["notLeader", "__proto__", "toString"];
    const results = names.map(() => call());
    for (const [i, name] of names.entries()) calls.receive(response(i + 1, name));
    assert.deepEqual(await Promise.all(results), ["notLeader", "timeout", "timeout"]);
  });

  it("fail if the request or response body exceeds the size limit callBytesMax (etcd PR 22147)", async () => {
    const large = new Uint8Array(11);
    const { calls, call, written } = fixture({ callBytesMax: 10 }, async () => large);
    assert.equal(await call(1_000, large), "requestTooLarge");
    assert.throws(() => calls.receive(request(1, large)), DecodeError);
    calls.receive(request(2));
    await settled();
    assert.deepEqual(written, [response(2, "requestTooLarge")]);
  });

  it("are rejected if the receiver is already executing the maximum number of calls (callsInFlightMax)", () => {
    const { calls, written } = fixture({ callsInFlightMax: 2 }, () => new Promise(() => {}));
    for (const id of [1, 2, 3]) calls.receive(request(id));
    assert.deepEqual(written, [response(3, "tooManyRequests")]);
  });

  it("return a RequestError's code to the caller, and hide the details of any other error", async () => {
    const errors = [
      new RequestError("notLeader"),
      new DecodeError("bad"),
      Object.assign(new Error("secret"), { code: "EIO" }),
    ];
    const { calls, written, failures } = fixture({}, () => Promise.reject(errors.shift()));
    for (const id of [1, 2, 3]) calls.receive(request(id));
    await settled();
    assert.deepEqual(written, [
      response(1, "notLeader"),
      response(2, "timeoutConnectionLost"),
      response(3, "timeout"),
    ]);
    assert.equal(failures.length, 1);
  });

  it("report a bug in the handler as an exception, and send no response", async () => {
    const bug = new TypeError("a bug");
    const { calls, written, exceptions } = fixture({}, () => Promise.reject(bug));
    calls.receive(request(1));
    await settled();
    assert.deepEqual([written, exceptions], [[], [bug]]);
  });
});
