import assert from "node:assert/strict";
import type { ServiceError } from "@grpc/grpc-js";
import { resolveOptions } from "../../../../src/client/options.ts";
import { toCallFailure } from "../../../../src/client/transport/call-failure.ts";
import { parseEndpoint } from "../../../../src/client/transport/endpoint.ts";
import { EndpointPool } from "../../../../src/client/transport/endpoint-pool.ts";
import { grpcCode } from "../../../../src/lib/errors.ts";
import { TestClock } from "../../../support/harness/test-clock.ts";
import { startFakeServer } from "../fake-server.ts";

/** Returns whether a pool keeps its established connection when a call has failed with this text. */
async function isConnectionKept(details: string): Promise<boolean> {
  const { port } = await startFakeServer({});
  const pool = new EndpointPool([parseEndpoint(`127.0.0.1:${port}`)], resolveOptions({}, new TestClock()));
  try {
    const connection = pool.current();
    await connection.waitForConnect(60_000);
    assert.ok(connection.isReady);
    pool.failOver(
      connection,
      toCallFailure({ code: grpcCode.unavailable, details } as ServiceError).asNotSent(),
    );
    return pool.current() === connection;
  } finally {
    pool.close();
  }
}

describe("An endpoint pool with an established connection", () => {
  it("keeps it if a call failed just before it was established", async () => {
    assert.equal(await isConnectionKept("No connection established. Last error: connect ECONNREFUSED"), true);
  });

  it("replaces it if a proxy reports that it cannot reach the member", async () => {
    assert.equal(await isConnectionKept("upstream connect error: ECONNREFUSED"), false);
  });
});
