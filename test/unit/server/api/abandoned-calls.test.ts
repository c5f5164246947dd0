import assert from "node:assert/strict";
import { connect as connectHttp2 } from "node:http2";
import { connect } from "node:net";
import { encodePutRequest } from "../../../../src/codec/index.ts";
import { createGrpcServer } from "../../../../src/server/api/grpc/index.ts";
import type { ClientCall } from "../../../../src/server/node/index.ts";
import { Pending } from "../../../../src/server/util/pending.ts";
import { transportOptions } from "../../../contract/transport-fixture.ts";
import { until } from "../../../support/harness/polling.ts";
import { TestClock } from "../../../support/harness/test-clock.ts";
import { startTestNode, type TestNode } from "../../../support/test-node.ts";
import { FakeApi } from "./fake-call.ts";
import { HttpFixture } from "./http/http-fixture.ts";
import { putRequest } from "./requests.ts";

/** Makes writes wait forever, as they would without a leader. Returns the list that collects their calls. */
function holdWrites(node: TestNode): ClientCall[] {
  const calls: ClientCall[] = [];
  node.proposer.submitCommand = (_command, _caller, call) => {
    calls.push(call!);
    return new Pending();
  };
  return calls;
}

describe("A write that waits for a leader", () => {
  for (const ending of ["cancellation", "deadline"] as const) {
    it(`is abandoned by the server when the client's gRPC call ends by ${ending}`, async () => {
      const node = await startTestNode();
      const calls = holdWrites(node);
      const clock = new TestClock();
      const transport = createGrpcServer(new FakeApi(node).methods, { ...transportOptions, clock });
      const session = connectHttp2(`http://127.0.0.1:${await transport.listen()}`).on("error", () => {});
      try {
        const headers = {
          ":method": "POST",
          ":path": "/etcdserverpb.KV/Put",
          "content-type": "application/grpc",
        };
        const stream = session.request({ ...headers, "grpc-timeout": "1H" }).on("error", () => {});
        const message = encodePutRequest(putRequest("a", "1"));
        stream.end(Buffer.concat([Buffer.of(0, 0, 0, 0, message.length), message]));
        await until(() => calls.length === 1);
        assert.equal(calls[0]!.isAbandoned, false);
        if (ending === "deadline") clock.moveBy(3_600_000);
        else stream.destroy();
        await until(() => calls[0]!.isAbandoned);
      } finally {
        session.destroy();
        await transport.close(0);
      }
    });
  }

  for (const [surface, requestLine] of [
    ["client", "POST /v3/kv/put"],
    ["keys", "PUT /a"],
  ] as const) {
    it(`is abandoned when the client that sent the HTTP request "${requestLine}" closes its connection`, async () => {
      const fixture = await HttpFixture.start({ surface });
      const calls = holdWrites(fixture.node);
      const socket = connect(fixture.port, "127.0.0.1");
      try {
        const body = '{"key":"YQ=="}';
        socket.write(
          `${requestLine} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
        );
        await until(() => calls.length === 1);
        assert.equal(calls[0]!.isAbandoned, false);
        socket.destroy();
        await until(() => calls[0]!.isAbandoned);
      } finally {
        socket.destroy();
        await fixture.stop();
      }
    });
  }
});
