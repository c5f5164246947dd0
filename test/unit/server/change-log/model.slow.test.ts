/** Compares the change log with a model that forgets nothing. METASTORE_SEED selects the first seed, and METASTORE_FULL=1 runs 40. */

import assert from "node:assert/strict";
import { yieldToEventLoop } from "../../../../src/lib/clock.ts";
import type { ScriptedMember } from "../../../simulation/members/scripted-cluster.ts";
import { ChangeLogFixture, engines, SEED } from "./change-log-fixture.ts";

const seeds = Array.from(
  { length: process.env["METASTORE_FULL"] === "1" ? 40 : 1 },
  (_, index) => SEED + index,
);
const crashModes = ["clean", "dropped", "torn"] as const;

/** Makes each disk operation take a step of the clock, so that a power failure or a query can fall within a save. */
function slowDown({ cluster }: ChangeLogFixture): void {
  for (const member of cluster.members) {
    member.diskDelay = () => yieldToEventLoop(cluster.clock);
    member.databaseDelay = (operation) =>
      operation === "getMany" || operation === "next" ? Promise.resolve() : member.diskDelay();
  }
}

async function assertRandomReads(fixture: ChangeLogFixture, member: ScriptedMember): Promise<void> {
  const { random } = fixture;
  for (let i = 0; i < 3; i++) assert.deepEqual(await fixture.checkedGaps(member, fixture.randomQuery()), []);
  const { compactRevision } = member.node.kv;
  if (compactRevision < 2) return;
  for (let i = 0; i < 2; i++) {
    await fixture.assertPastRange(member, {
      ...fixture.randomRange(),
      revision: random.between(1, compactRevision - 1),
      limit: random.pick([0, 1, 4]),
      keysOnly: random.chance(0.2),
      isCounted: random.chance(0.5),
    });
  }
}

async function writeAndCompact(fixture: ChangeLogFixture): Promise<void> {
  const { random, cluster } = fixture;
  await fixture.writeRandomly(random.between(3, 12));
  await fixture.rewrite(["a/1", "b/2", "busy"].slice(random.below(3)), random.pick([0, 2, 15]));
  await fixture.compact(fixture.revision - random.pick([0, 0, 2]));
  await cluster.pass(random.below(20) * cluster.stepMs);
}

describe("The change log, compared with a model", () => {
  for (const seed of seeds) {
    for (const engine of engines) {
      it(`has every change, past state and time after compactions, merges and power failures (${engine}, METASTORE_SEED=${seed})`, async () => {
        const fixture = await ChangeLogFixture.start({
          engine,
          seed,
          settings: { snapshotCount: 25, snapshotLogBytesMin: 1 },
        });
        const { random, cluster, model } = fixture;
        const member = cluster.leader;
        slowDown(fixture);
        const rounds = 30;
        for (let round = 0; round < rounds; round++) {
          await writeAndCompact(fixture);
          if (random.chance(0.4)) await fixture.restart(member.id, random.pick(crashModes));
          await assertRandomReads(fixture, member);
        }
        await fixture.waitForCompaction();
        const { changeLog, kv } = member.node;
        await cluster.until(() => changeLog.files.length < rounds / 2);
        await fixture.assertComplete(member);

        const compacted = model.changes
          .map(({ record }) => record)
          .filter(({ modRevision }) => modRevision < kv.compactRevision);
        const timesMs = compacted.map(({ stamp }) => stamp!.timeMs);
        assert.deepEqual(
          await cluster.settle(changeLog.timesOf(compacted.map(({ modRevision }) => modRevision))),
          timesMs,
        );
        for (const timeMs of new Set(timesMs.filter((each) => each < timesMs.at(-1)!)))
          assert.equal(
            await cluster.settle(changeLog.revisionAt(timeMs)),
            compacted[timesMs.lastIndexOf(timeMs)]!.modRevision,
          );
        fixture.assertNoFailures();
      });
    }

    it(`has every change on every member after members were down and installed snapshots (METASTORE_SEED=${seed})`, async () => {
      const settings = { snapshotCount: 15, snapshotLogBytesMin: 1, snapshotCatchUpEntries: 2 };
      const fixture = await ChangeLogFixture.start({ members: 3, engine: "mixed", seed, settings });
      const { random, cluster } = fixture;
      slowDown(fixture);
      for (let round = 0; round < 6; round++) {
        await writeAndCompact(fixture);
        const member = random.pick(cluster.members);
        cluster.kill(member.id, random.pick(crashModes));
        await fixture.waitForLeader();
        for (let count = random.below(5); count > 0; count--) await writeAndCompact(fixture);
        await fixture.startMember(member.id);
        await fixture.checkedGaps(member);
        await fixture.waitForNoGaps(member);
        await assertRandomReads(fixture, member);
      }
      for (const member of cluster.members) await fixture.assertComplete(member);
      fixture.assertNoFailures();
    });
  }
});
