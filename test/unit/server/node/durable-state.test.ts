import assert from "node:assert/strict";
import { setImmediate as nextTurn } from "node:timers/promises";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import { authChange } from "../../../../src/server/auth/index.ts";
import { DurableState } from "../../../../src/server/node/durable-state.ts";
import { MemberChanges } from "../../../../src/server/node/membership/member-changes.ts";
import type { Command, StateMachine } from "../../../../src/server/state/index.ts";
import type { DiskEngine, EngineCheckpoint, SideChange } from "../../../../src/server/storage/index.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";
import { SimDiskDatabase } from "../../../simulation/environment/disk-database.ts";
import { createState, startMember } from "../../../simulation/members/state-member.ts";
import { randomCommands } from "../../../simulation/workload/commands.ts";
import { NodeWorld, SlowClock } from "./node-fixture.ts";

/** Two members that get the same commands: one has its records in memory, the other on disk. */
async function twins(seed: number): Promise<{ readonly memory: NodeWorld; readonly disk: NodeWorld }> {
  const memory = new NodeWorld(new SimFs({ seed }));
  const disk = new NodeWorld(new SimFs({ seed }), new SimDiskDatabase({ seed }));
  await memory.start();
  await disk.start();
  return { memory, disk };
}

/** Adds a second voter that never starts, bypassing the rule that it joins as a learner first. */
async function addAbsentVoter(node: NodeWorld["node"]): Promise<void> {
  const { prepareOnLeader } = MemberChanges.prototype;
  MemberChanges.prototype.prepareOnLeader = (type, _id, change) => ({ type, change });
  try {
    await node.memberAdd(["http://127.0.0.1:2390"], false);
  } finally {
    MemberChanges.prototype.prepareOnLeader = prepareOnLeader;
  }
}

async function contentOf(world: NodeWorld): Promise<unknown> {
  const { store, lessor } = world.member.state;
  await world.settle(store.compactionFinished());
  const { hash } = await world.settle(store.hashKv(0));
  const ids = [...lessor.openSnapshot().leases].map(({ id }) => id).sort();
  const leases = ids.map((id) => `${id}: ${[...(lessor.keysOf(id) ?? [])].sort()}`);
  return {
    revision: store.currentRevision,
    compactRevision: store.compactRevision,
    hash,
    leases,
    stats: store.stats(),
    members: world.node.members(),
  };
}

async function run(world: NodeWorld, commands: readonly Command[]): Promise<unknown[]> {
  const answers = commands.map((command) =>
    world.node.propose(command as never).then(
      (answer: unknown) => answer,
      (error: Error) => error.message,
    ),
  );
  return await world.settle(Promise.all(answers));
}

describe("A member whose records are on disk", function () {
  this.timeout(60_000);

  for (const mode of ["clean", "torn", "dropped"] as const) {
    it(`answers as one in memory does, over restarts and crashes (${mode})`, async () => {
      for (let seed = 1; seed <= 4; seed++) {
        const { memory, disk } = await twins(seed);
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

  it("keeps members with the log index that they belong to: of two voters none acknowledges alone", async () => {
    for (let seed = 1; seed <= 12; seed++) {
      const { disk } = await twins(seed);
      await disk.settle(disk.put("a1", "1"));
      await disk.pass(500);
      const request = { key: fromUtf8("a"), rangeEnd: fromUtf8("b"), prevKv: false };
      const deleted = disk.node.propose({ kind: "deleteRange", request });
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
      for (let turn = 0; turn < 1_000; turn++) {
        clock.advance(10);
        await nextTurn();
      }
      assert.equal(hasStarted, false, `seed ${seed}: one of two voters cannot read, nor write`);
      assert.deepEqual(failures, [], `seed ${seed}: it waits for the other one`);
    }
  });

  it("writes its users when they change, not with every command, and has them after a restart", () => {
    const side = new Map<string, SideChange>();
    let describe = (): EngineCheckpoint => assert.fail("the engine is told whom to ask");
    const open = (meta: Uint8Array | undefined): StateMachine => {
      const state = createState();
      const recovered = { meta, side: [...side.values()], attachments: [] };
      const describeBy = (given: typeof describe): void => {
        describe = given;
      };
      new DurableState(state, { recovered, describeBy } as unknown as DiskEngine).recover();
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

  it("ends when its database cannot be written, and finds everything again", async () => {
    const { disk } = await twins(9);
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

  it("refuses a log that ends before what the database has applied", async () => {
    const { disk } = await twins(11);
    const { disk: other } = await twins(11);
    for (let i = 0; i < 20; i++) await other.settle(other.put("a", `${i}`));
    await other.settle(other.member.close());
    await disk.settle(disk.member.close());
    disk.database = other.database?.reboot("clean", { seed: 3 });
    await assert.rejects(disk.start(), /the database is at log index \d+, and the log ends at \d+/);
  });
});

describe("A member that was alone", () => {
  it("and learns from its log that it is not, waits for the election time-out like any other", async () => {
    const world = new NodeWorld(new SimFs({ seed: 1 }), new SimDiskDatabase({ seed: 1 }));
    await world.start();
    await world.settle(world.put("a", "1"));
    // The database has the state up to here, and nothing of what follows.
    await world.restart();
    await world.settle(world.put("a", "2"));
    await world.settle(addAbsentVoter(world.node));
    const fs = world.fs.reboot("clean", { seed: 2 });
    const database = world.database!.reboot("dropped", { seed: 2 });
    const clock = new SlowClock(world.clock.nowMs());
    const electionsMs: number[] = [];
    const info = (message: string): void => {
      if (/starting a new election/.test(message)) electionsMs.push(clock.nowMs());
    };
    // Two voters, of which one never begins: this start does not end.
    const options = { log: { ...silentLogger, info }, isPreVote: false, isElectionTickAdvanced: false };
    const starting = startMember(fs, clock, 3, options, database);
    let hasStarted = false;
    const started = (): void => {
      hasStarted = true;
    };
    starting.then(started, started);
    for (let passedMs = 0; passedMs < 5_000; passedMs += 10) {
      clock.advance(10);
      for (let turn = 0; turn < 5; turn++) await nextTurn();
    }
    assert.equal(hasStarted, false);
    assert.ok(electionsMs[0]! >= 900, `an election after ${electionsMs[0]} of 1000 ms`);
  });
});
