import assert from "node:assert/strict";
import { RequestError, StorageFailure } from "../../../../../../src/lib/errors.ts";
import { failNextProposal, failReads } from "../../../../../support/test-node.ts";
import { HttpFixture } from "../http-fixture.ts";

describe("Errors of the REST API", () => {
  let fixture: HttpFixture;
  beforeEach(async () => {
    fixture = await HttpFixture.start({ surface: "client" });
  });
  afterEach(() => fixture.stop());

  it("have a stable code, and mark the writes that may have been applied", async () => {
    for (const [error, ...expected] of [
      [new RequestError("timeoutLeaderFailed"), 503, "timeout", "unknown"],
      [new RequestError("leaderChanged"), 503, "leader-changed", "unknown"],
      [new StorageFailure("sync failed", "replace the disk"), 503, "unavailable", "unknown"],
      [Object.assign(new Error("secret"), { code: "EMFILE" }), 500, "internal", "unknown"],
      [new RequestError("tooManyRequests"), 503, "too-many-requests", undefined],
      [new RequestError("noSpace"), 429, "no-space", undefined],
      [new RequestError("requestTooLarge"), 413, "request-too-large", undefined],
    ] as const) {
      failNextProposal(fixture.node, error);
      const { status, headers, text } = await fixture.call("PUT", "/v1/keys/k");
      const { code, outcome } = JSON.parse(text);
      assert.deepEqual([status, code, outcome], expected);
      assert.equal(headers["content-type"], "application/problem+json");
      assert.doesNotMatch(text, /secret|etcdserver/);
    }
  });

  it("omit the `outcome` field if the failed request was a read", async () => {
    failReads(fixture.node, new RequestError("timeout"));
    const { headers, text } = await fixture.call("GET", "/v1/keys/k");
    assert.deepEqual([JSON.parse(text).outcome, headers["retry-after"]], [undefined, "1"]);
  });
});
