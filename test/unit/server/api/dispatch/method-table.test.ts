import assert from "node:assert/strict";
import { createMethodTable, Operations, rpcTable } from "../../../../../src/server/api/index.ts";
import { startTestNode } from "../../../../support/test-node.ts";
import { tableOptions } from "../fake-call.ts";

const node = await startTestNode();

describe("The table of gRPC method handlers", () => {
  const table = createMethodTable(new Operations(node, tableOptions), tableOptions);

  after(() => node.watchHub.close());

  it("has exactly one handler for each declared RPC, with the matching unary or streaming type", () => {
    assert.deepEqual([...table.keys()].sort(), rpcTable.map(({ path }) => path).sort());
    for (const { path, kind } of rpcTable) assert.equal(table.get(path)?.kind, kind, path);
  });
});
