import assert from "node:assert/strict";
import { Server } from "@grpc/grpc-js";
import { openHttp2Seam } from "../../../protocol/grpc-js/http2-seam.ts";

const options = {
  maxHeaderListPairs: 100,
  streamResetBurst: 10_000,
  streamResetRate: 1_000,
  maxSessionMemory: 64,
  settings: { maxConcurrentStreams: 10, initialWindowSize: 65_535, maxHeaderListSize: 65_536 },
};

describe("openHttp2Seam (accesses the HTTP/2 server inside grpc-js)", () => {
  it("returns the HTTP/2 server of grpc-js with its stream listener removed", () => {
    const server = new Server();
    const { http2 } = openHttp2Seam(server, options);
    assert.equal(http2.listening, false);
    assert.equal(http2.listenerCount("stream"), 0);
    server.forceShutdown();
  });

  it("throws if the private fields of grpc-js that it relies on have changed", () => {
    const without = new Server();
    Object.assign(without, { commonServerOptions: undefined });
    assert.throws(() => openHttp2Seam(without, options), /commonServerOptions is missing/);
    const renamed = new Server();
    Object.assign(renamed, { http2Servers: [] });
    assert.throws(() => openHttp2Seam(renamed, options));
  });
});
