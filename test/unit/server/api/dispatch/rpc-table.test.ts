import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { loadSync, type MethodDefinition } from "@grpc/proto-loader";
import { rpcTable } from "../../../../../src/server/api/index.ts";

const folder = fileURLToPath(new URL("../../../../../proto", import.meta.url));

function publishedMethods(): Map<string, MethodDefinition<object, object>> {
  const files = readdirSync(folder).filter((name) => name.endsWith(".proto"));
  const loaded = loadSync(files, { keepCase: true, includeDirs: [folder] });
  const methods = new Map<string, MethodDefinition<object, object>>();
  for (const definition of Object.values(loaded)) {
    if ("format" in definition) continue;
    for (const method of Object.values(definition)) methods.set(method.path, method);
  }
  return methods;
}

describe("The server's table of gRPC methods", () => {
  it("lists exactly the methods in the .proto files, each with the correct streaming type", () => {
    const methods = publishedMethods();
    assert.equal(new Set(rpcTable.map((row) => row.path)).size, rpcTable.length);
    assert.deepEqual(rpcTable.map((row) => row.path).toSorted(), [...methods.keys()].toSorted());
    for (const { path, kind } of rpcTable) {
      const method = methods.get(path);
      const expected = method?.requestStream ? "duplex" : method?.responseStream ? "serverStream" : "unary";
      assert.equal(kind, expected, path);
    }
  });
});
