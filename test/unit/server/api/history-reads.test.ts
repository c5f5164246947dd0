import assert from "node:assert/strict";
import { setImmediate as nextIteration } from "node:timers/promises";
import { Operations } from "../../../../src/server/api/index.ts";
import { withHistoryBudget } from "../../../../src/server/api/services/history-reads.ts";
import { startTestNode } from "../../../support/test-node.ts";
import { FakeContext, tableOptions } from "./fake-call.ts";

describe("withHistoryBudget", () => {
  const callers: Record<string, (name: string, port: number) => FakeContext> = {
    user: (name) => new FakeContext({ token: name }),
    host: (name, port) => Object.assign(new FakeContext(), { peer: `${name}:${port}` }),
  };

  for (const [kind, callOf] of Object.entries(callers)) {
    it(`does not queue a read behind the backlog of another ${kind}`, async () => {
      const node = await startTestNode();
      const operations = new Operations(node, tableOptions);
      operations.credentials.identifyCaller = ({ metadata }) => {
        const user = metadata.get("token");
        return user === undefined ? undefined : { user, checkedAt: 0 };
      };
      const started: string[] = [];
      const read = (name: string, port: number) =>
        withHistoryBudget({ ...tableOptions, operations, call: callOf(name, port) }, async () => {
          started.push(name);
          await nextIteration();
        });
      await Promise.all([...Array.from({ length: 200 }, (_, port) => read("busy", port)), read("other", 1)]);
      node.watchHub.close();
      assert.equal(started.length, 201);
      assert.ok(started.indexOf("other") < 20, `${started.indexOf("other")} reads came first`);
      assert.equal(tableOptions.memory.diskReads.scans.acquiredBytes, 0);
    });
  }
});
