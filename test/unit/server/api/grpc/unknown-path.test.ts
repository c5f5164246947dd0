import assert from "node:assert/strict";
import { unknownPathText } from "../../../../../src/server/api/grpc/grpc-server.ts";

describe("unknownPathText", () => {
  it("returns grpc-go's text for an unknown method, an unknown service and a malformed path", () => {
    const services = new Set(["a.B"]);
    assert.equal(unknownPathText("/a.B/C", services), "unknown method C for service a.B");
    assert.equal(unknownPathText("/x.Y/C", services), "unknown service x.Y");
    assert.equal(unknownPathText("nothing", services), 'malformed method name: "nothing"');
    assert.equal(unknownPathText("/nothing", services), 'malformed method name: "/nothing"');
  });
});
