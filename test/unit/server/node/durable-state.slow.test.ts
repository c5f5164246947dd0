import assert from "node:assert/strict";
import { setImmediate as nextIteration } from "node:timers/promises";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import { authChange } from "../../../../src/server/auth/index.ts";
import { DurableState } from "../../../../src/server/node/durable-state.ts";
import { confChangeType } from "../../../../src/server/raft/index.ts";
import type { Command, StateMachine } from "../../../../src/server/state/index.ts";
import type { DiskEngine, EngineCheckpoint, SideChange } from "../../../../src/server/storage/index.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";
import { SimDiskDatabase } from "../../../simulation/environment/disk-database.ts";
import { createState, startMember } from "../../../simulation/members/state-member.ts";
import { randomCommands } from "../../../simulation/workload/commands.ts";
import { NodeFixture, SlowClock } from "./node-fixture.ts";

/** Starts two independent members, one with the memory engine and one with the disk engine. */
async function startBothEngines(
  seed: number,
): Promise<{ readonly memory: NodeFixture; readonly disk: NodeFixture }> {
  const memory = new NodeFixture(new SimFs({ seed }));
  const disk = new NodeFixture(new SimFs({ seed }), new SimDiskDatabase({ seed }));
  await memory.start();
  await disk.start();
  return { memory, disk };
}

/** Adds a second voter that never starts, bypassing the rule that it joins as a learner first. */
async function addAbsentVoter(node: NodeFixture["node"]): Promise<void> {
  const change = {
    peerUrls: ["http://127.0.0.1:2390"],
    isPromotion: false,
    learnersMax: 0,
    isPendingVoter: false,
  };
  await node.proposer.proposeChange(confChangeType.addNode, 2n, change);
}

async function contentOf(fixture: NodeFixture): Promise<unknown> {
  const { store, lessor } = fixture.member.state;
  await fixture.settle(store.compactionFinished());
  const { hash } = await fixture.settle(store.hashKv(0));
  const ids = [...lessor.openSnapshot().leases].map(({ id }) => id).sort();
  const leases = ids.map((id) => `${id}: ${[...(lessor.keysOf(id) ?? [])].sort()}`);
  return {
    revision: store.currentRevision,
    compactRevision: store.compactRevision,
    hash,
    leases,
    stats: store.stats(),
    members: fixture.node.state.membership.list(),
  };
}

async function run(fixture: NodeFixture, commands: readonly Command[]): Promise<unknown[]> {
  const results = commands.map((command) =>
    fixture.node.proposer.propose(command as never).then(
      (result: unknown) => result,
      (error: Error) => error.message,
    ),
  );
  return await fixture.settle(Promise.all(results));
}

describe("A member that stores its data on disk", function () {
  this.timeout(60_000);

  for (const mode of ["clean", "torn", "dropped"] as const) {
    it(`returns the same results as an in-memory member across restarts and crashes (crash mode: ${mode})`, async () => {
      for (let seed = 1; seed <= 4; seed++) {
        const { memory, disk } = await startBothEngines(seed);
        const prng = createPrng(seed);
        for (let round = 0; round < 6; round++) {
          const commands = randomCommands(prng, 1 + prng.below(60));
          const expected = await run(memory, commands);
          assert.deepEqual(await run(disk, commands), expected, `seed ${seed}, round ${round}`);
          if (prng.below(3) === 0) await disk.restart();
          else if (prng.below(2) === 0) await disk.crash(mode);
          assert.deepEqual(await contentOf(disk), await contentOf(memory), `seed ${seed}, round ${round}`);
        }
        assert.deepEqual(disk.member.failures, []);
      }
    });
  }

  it("does not start serving alone after a restart if a second voter had just been added", async () => {
    for (let seed = 1; seed <= 12; seed++) {
      const { disk } = await startBothEngines(seed);
      await disk.settle(disk.put("a1", "1"));
      await disk.pass(500);
      const request = { key: fromUtf8("a"), rangeEnd: fromUtf8("b"), prevKv: false };
      const deleted = disk.node.proposer.propose({ kind: "deleteRange", request });
      await disk.settle(Promise.all([deleted, addAbsentVoter(disk.node)]));
      await disk.pass(500);
      const fs = disk.fs.reboot("clean", { seed: 2 });
      const database = disk.database!.reboot("clean", { seed });
      const clock = new SlowClock(disk.clock.wallMs());
      let hasStarted = false;
      const failures: unknown[] = [];
      startMember(fs, clock, 3, {}, database).then(
        () => {
          hasStarted = true;
        },
        (error: unknown) => failures.push(error),
      );
      for (let iteration = 0; iteration < 1_000; iteration++) {
        clock.advance(10);
        await nextIteration();
      }
      assert.equal(hasStarted, false, `seed ${seed}: one of two voters must not finish starting alone`);
      assert.deepEqual(
        failures,
        [],
        `seed ${seed}: the member must wait for the other voter without failing`,
      );
    }
  });

  it("persists auth users without enlarging the metadata record that accompanies every database write", () => {
    const side = new Map<string, SideChange>();
    let describe = (): EngineCheckpoint =>
      assert.fail("DurableState did not register its checkpoint callback");
    const open = (meta: Uint8Array | undefined): StateMachine => {
      const state = createState();
      const recovered = { meta, side: [...side.values()], attachments: [] };
      const setCheckpointSource = (given: typeof describe): void => {
        describe = given;
      };
      new DurableState(state, { recovered, setCheckpointSource } as unknown as DiskEngine).recover();
      return state;
    };
    const write = (state: StateMachine, command: Command): Uint8Array => {
      state.beginEntry({ index: state.appliedIndex + 1, term: 1 });
      state.apply(command);
      const { meta, changes } = describe();
      for (const change of changes) side.set(String(change.name), change);
      return meta;
    };
    const grant = (id: bigint): Command => ({ kind: "leaseGrant", id, ttl: 60, leaseTimeMs: 0 });
    const state = open(undefined);
    const { length } = write(state, grant(7n));
    for (let i = 0; i < 100; i++)
      write(state, { kind: "auth", change: authChange("userAdd", { name: `user${i}` }) });
    const meta = write(state, grant(8n));
    assert.ok(meta.length < length + 10, `${meta.length} bytes after ${length}`);
    const again = open(meta);
    assert.equal(again.authorizer.users.userNames().length, 100);
    assert.equal(again.lessor.size, 2);
    assert.equal(again.authorizer.users.encoded(), state.authorizer.users.encoded());
  });

  it("fails the member if a database write fails, and recovers acknowledged writes after a restart", async () => {
    const { disk } = await startBothEngines(9);
    await disk.settle(disk.put("a", "1"));
    disk.database?.failNext();
    await assert.rejects(
      disk.settle(
        (async () => {
          for (let i = 0; i < 100; i++) await disk.put("b", `${i}`);
        })(),
      ),
    );
    assert.equal(disk.member.failures.length, 1);
    await disk.crash("dropped");
    assert.equal(
      (await disk.settle(Promise.resolve(disk.member.state.store.lastChange("a" as never))))?.revision,
      2,
    );
  });

  it("rejects startup if the log ends before the database's applied index", async () => {
    const { disk } = await startBothEngines(11);
    const { disk: other } = await startBothEngines(11);
    for (let i = 0; i < 20; i++) await other.settle(other.put("a", `${i}`));
    await other.settle(other.member.close());
    await disk.settle(disk.member.close());
    disk.database = other.database?.reboot("clean", { seed: 3 });
    await assert.rejects(disk.start(), /the database is at log index \d+, but the log ends at index \d+/);
  });
});

describe("A restarted member that was the only voter", () => {
  it("waits for the election timeout if its unapplied log adds a second voter", async () => {
    const fixture = new NodeFixture(new SimFs({ seed: 1 }), new SimDiskDatabase({ seed: 1 }));
    await fixture.start();
    await fixture.settle(fixture.put("a", "1"));
    // The database keeps the state up to here. Its later writes are dropped below.
    await fixture.restart();
    await fixture.settle(fixture.put("a", "2"));
    await fixture.settle(addAbsentVoter(fixture.node));
    const fs = fixture.fs.reboot("clean", { seed: 2 });
    const database = fixture.database!.reboot("dropped", { seed: 2 });
    const clock = new SlowClock(fixture.clock.nowMs());
    const electionsMs: number[] = [];
    const info = (message: string): void => {
      if (message === "starting an election") electionsMs.push(clock.nowMs());
    };
    // The second voter never starts, so this startup never completes.
    const options = {
      log: { ...silentLogger, info },
      settings: { isPreVote: false, isElectionTickAdvanced: false },
    };
    const starting = startMember(fs, clock, 3, options, database);
    let hasStarted = false;
    const started = (): void => {
      hasStarted = true;
    };
    starting.then(started, started);
    for (let passedMs = 0; passedMs < 5_000; passedMs += 10) {
      clock.advance(10);
      for (let iteration = 0; iteration < 5; iteration++) await nextIteration();
    }
    assert.equal(hasStarted, false);
    assert.ok(
      electionsMs[0]! >= 900,
      `campaigned after ${electionsMs[0]} ms with an election timeout of 1000 ms`,
    );
  });
});
