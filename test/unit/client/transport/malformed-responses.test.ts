import assert from "node:assert/strict";
import { createServer, type ServerHttp2Stream } from "node:http2";
import { gzipSync } from "node:zlib";
import { connect } from "../../../../src/client/index.ts";
import { listenOnLoopback } from "../../../support/harness/ports.ts";

describe("The client with the installed version of grpc-js", () => {
  it("fails a call whose compressed response is corrupt, and stays usable (GHSA-99f4-grh7-6pcq)", async () => {
    const whole = gzipSync(Buffer.alloc(0));
    let message = whole;
    const server = createServer().on("stream", (stream: ServerHttp2Stream) => {
      const headers = { "content-type": "application/grpc", "grpc-encoding": "gzip" };
      stream.on("error", () => {}).respond(headers, { waitForTrailers: true });
      stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
      stream.resume().end(Buffer.concat([Buffer.from([1, 0, 0, 0, message.length]), message]));
    });
    const client = connect({ endpoints: `127.0.0.1:${await listenOnLoopback(server)}` });
    try {
      for (message of [Buffer.from("no gzip at all"), whole.subarray(0, 12)])
        await assert.rejects(client.kv.put("a", "1"), /decompress/i);
      message = whole;
      await client.kv.put("a", "1");
    } finally {
      client.destroy();
      server.close();
    }
  });
});
