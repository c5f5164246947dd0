import assert from "node:assert/strict";
import { limits } from "../../../../../../src/lib/limits.ts";
import { settleIo } from "../../../../../support/harness/polling.ts";
import { HttpFixture } from "../http-fixture.ts";

describe("Pipelined HTTP requests", () => {
  let fixture: HttpFixture;
  beforeEach(async () => {
    fixture = await HttpFixture.start();
  });
  afterEach(() => fixture.stop());

  it("run sequentially, so that a read sees the preceding write", async () => {
    const response = await fixture.raw(
      "PUT /k HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n1" +
        "PUT /k HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n2" +
        "GET /k HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n",
    );
    assert.match(response, /^HTTP\/1\.1 204 [\s\S]*HTTP\/1\.1 204 [\s\S]*HTTP\/1\.1 200 [\s\S]*\r\n\r\n2$/);
  });

  it("are discarded if the connection is closed for queuing more than httpPipelinedRequestsMax of them", async () => {
    const barrier = Promise.withResolvers<void>();
    fixture.node.reads.waitForReadIndex = () => barrier.promise;
    const get = "GET /k HTTP/1.1\r\nHost: a\r\n\r\n";
    const put = "PUT /k HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n1";
    const closed = fixture.raw(get + put + get.repeat(limits.httpPipelinedRequestsMax));
    assert.equal(await closed, "");
    barrier.resolve();
    await settleIo();
    assert.equal(fixture.node.commands.length, 0);
  });

  it("are all answered if their number does not exceed httpPipelinedRequestsMax", async () => {
    const get = "GET /version HTTP/1.1\r\nHost: a\r\n\r\n";
    const last = "GET /version HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
    const response = await fixture.raw(get.repeat(limits.httpPipelinedRequestsMax - 1) + last);
    assert.equal(response.match(/HTTP\/1\.1 200 /g)?.length, limits.httpPipelinedRequestsMax);
  });
});
