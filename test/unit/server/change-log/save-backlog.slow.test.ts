import assert from "node:assert/strict";
import { ChangeLogFixture } from "./change-log-fixture.ts";

/** Writes ten values while the save of one revision is held up, and returns the largest backlog that the save reports. */
async function backlogAfter(valueBytes: number): Promise<number> {
  const fixture = await ChangeLogFixture.start();
  const { changeLog } = fixture.cluster.leader.node;
  const { pause } = changeLog;
  const written = Promise.withResolvers<void>();
  const backlogs: number[] = [];
  Object.assign(changeLog, {
    pause: async (backlog?: number) => {
      if (backlog !== undefined) await written.promise.then(() => backlogs.push(backlog));
      await pause(backlog);
    },
  });
  await fixture.put("a", "1");
  await fixture.compact();
  for (let i = 0; i < 10; i++) await fixture.put("b", "v".repeat(valueBytes));
  written.resolve();
  await fixture.waitForCompaction();
  return Math.max(...backlogs);
}

describe("The backlog of a save", () => {
  it("grows with the bytes that clients write meanwhile, and not with a few small writes", async () => {
    const [small, large] = [await backlogAfter(10), await backlogAfter(1_000_000)];
    assert.ok(small < 0.01 && large > 0.05, `${small} and ${large}`);
  });
});
