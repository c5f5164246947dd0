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

  it("does not hold up those that wait for a saved revision while further compactions arrive", async () => {
    const fixture = await ChangeLogFixture.start();
    const { cluster } = fixture;
    const { changeLog } = cluster.leader.node;
    const { pause } = changeLog;
    let turn = Promise.withResolvers<void>();
    Object.assign(changeLog, {
      pause: (backlog?: number) => (backlog === undefined ? turn.promise : pause(backlog)),
    });
    let endedCount = 0;
    for (let i = 0; i < 10; i++) {
      await fixture.put("a", `${i}`);
      await fixture.compact();
      void changeLog.waitUntilSaved().then(() => endedCount++);
    }
    // One save runs, and the disk is then too busy for the next.
    turn.resolve();
    turn = Promise.withResolvers<void>();
    await cluster.until(() => changeLog.savedRevision === fixture.revision);
    await cluster.pass(100);
    assert.equal(endedCount, 10);
  });
});
