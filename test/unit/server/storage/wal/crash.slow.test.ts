import assert from "node:assert/strict";
import { openWal } from "../../../../../src/server/storage/index.ts";
import { type CrashMode, SimFs } from "../../../../simulation/environment/disk.ts";
import {
  appended,
  createWorkload,
  entry,
  type LogModel,
  logFixture,
  newLog,
  plain,
  runWorkload,
  type Step,
  settled,
  snapshotChunks,
  walDirectory,
} from "./wal-fixture.ts";

const isFull = process.env["METASTORE_FULL"] === "1";
const modes: readonly CrashMode[] = ["clean", "dropped", "torn"];

/**
 * Yields the numbers from 1 to `count`: all of them in a full run, otherwise about `sample` evenly spaced
 * ones.
 */
function* sampled(count: number, sample: number): Generator<number> {
  const step = isFull ? 1 : Math.max(1, count / sample);
  for (let at = 1; at <= count; at += step) yield Math.floor(at);
}

const empty: LogModel = { entries: [], hardState: { term: 0, vote: 0n, commit: 0 }, snapshot: undefined };

/** Returns whether the recovered log matches `model`. The recovered commit index may be lower. */
function isState(found: Found, model: LogModel): boolean {
  const { entries, hardState, snapshotRecord } = found;
  if (entries.length !== model.entries.length || snapshotRecord?.index !== model.snapshot?.index)
    return false;
  if (hardState.term !== model.hardState.term || hardState.vote !== model.hardState.vote) return false;
  if (hardState.commit > model.hardState.commit) return false;
  return entries.every((at, i) => {
    const expected = model.entries[i]!;
    return (
      at.index === expected.index &&
      at.term === expected.term &&
      at.type === expected.type &&
      Buffer.compare(at.data, expected.data) === 0
    );
  });
}

type Found = Awaited<ReturnType<typeof openWal>>;

/**
 * Opens the log and checks that it holds a prefix of the workload with every acknowledged step, and that it
 * accepts new writes.
 */
async function checkRecovery(
  fs: SimFs,
  workload: readonly Step[],
  acknowledged: number,
  what: string,
): Promise<void> {
  const { options, snapshots } = logFixture(fs);
  if (acknowledged === 0 && (await fs.stat(walDirectory)) === undefined) return;
  if (acknowledged === 0 && !(await fs.readDirectory(walDirectory)).some((name) => name.endsWith(".wal")))
    return;
  const found = await openWal(options);
  const models = [empty, ...workload.map((step) => step.after)];
  const isLegal = models.slice(acknowledged).some((model) => isState(found, model));
  const { hardState, snapshotRecord, repaired } = found;
  assert.ok(
    isLegal,
    `${what}: ${acknowledged} steps were acknowledged; found term ${hardState.term} commit ${hardState.commit} ` +
      `snapshot ${snapshotRecord?.index} repaired ${repaired} entries ${plain(found.entries).join(" ").slice(0, 400)}`,
  );
  await snapshots.removeOthers(snapshotRecord);
  if (snapshotRecord !== undefined) {
    const chunks: Uint8Array[] = [];
    for await (const chunk of (await snapshots.open(snapshotRecord)).chunks) chunks.push(chunk);
    assert.deepEqual(Buffer.concat(chunks), Buffer.concat(snapshotChunks(snapshotRecord.index)), what);
  }
  const next = entry(
    (snapshotRecord?.index ?? 0) + found.entries.length + 1,
    hardState.term + 1,
    "after recovery",
  );
  await appended(found.wal, { entries: [next] });
  const again = await openWal(logFixture(fs.reboot("dropped", { seed: 9 })).options);
  assert.deepEqual(plain(again.entries), plain([...found.entries, next]), `${what}: second recovery`);
  assert.equal(again.repaired, undefined, what);
}

describe("Crash recovery of the write-ahead log and snapshots", function () {
  this.timeout(isFull ? 7_200_000 : 60_000);
  const steps = 2000;
  const workload = createWorkload(20_261, steps);

  it("recovers the writes in order, including every acknowledged write, after a crash at any point", async () => {
    const whole = new SimFs({ seed: 1 });
    const finished = await runWorkload(whole, workload);
    assert.ok(finished.isFinished);
    await checkRecovery(whole.reboot("dropped", { seed: 1 }), workload, steps, "no crash");
    let recoveries = 0;
    for (const crashAt of sampled(whole.operations, 40)) {
      const fs = new SimFs({ seed: crashAt, crashAt });
      const run = await runWorkload(fs, workload);
      await settled();
      for (const mode of modes) {
        const survivor = fs.reboot(mode, { seed: crashAt });
        await checkRecovery(survivor, workload, run.acknowledged, `crash at ${crashAt}, ${mode}`);
        recoveries++;
      }
    }
    console.log(`      ${recoveries} recoveries, ${whole.operations} operations in the workload`);
  });

  it("recovers every acknowledged large entry from segments whose zeros were not synced", async () => {
    const sizes = { segmentBytes: 2 << 20 };
    const dataOf = (index: number) => Buffer.alloc(600_000, index);
    const write = async (fs: SimFs): Promise<number> => {
      const { wal, failed } = await newLog(fs, sizes);
      for (let index = 1; index <= 8; index++) {
        const written = appended(wal, { entries: [entry(index, 1, dataOf(index))] });
        if (await Promise.race([written, failed.catch(() => true), fs.crashed.then(() => true)]))
          return index - 1;
      }
      return 8;
    };
    const whole = new SimFs({ seed: 1 });
    await write(whole);
    const { operations: setupOperations } = (await newLog(undefined, sizes)).fs;
    for (let crashAt = setupOperations + 1; crashAt <= whole.operations + 1; crashAt++) {
      const fs = new SimFs({ seed: 1, crashAt });
      const acknowledged = await write(fs);
      for (const mode of modes) {
        const { entries } = await openWal(logFixture(fs.reboot(mode, { seed: crashAt }), sizes).options);
        const isIntact = entries.every(({ index, data }) => dataOf(index).equals(data));
        assert.ok(isIntact && entries.length >= acknowledged, `crash at ${crashAt}, ${mode}`);
      }
    }
  });

  it("loses no acknowledged write after an I/O error, and stops acknowledging writes if the error was in the log", async () => {
    const whole = new SimFs({ seed: 1 });
    await runWorkload(whole, workload);
    let failures = 0;
    for (const operation of sampled(whole.operations, 40)) {
      const code = operation % 2 === 0 ? "EIO" : "ENOSPC";
      const fs = new SimFs({ seed: operation, failAt: { operation, code } });
      const run = await runWorkload(fs, workload);
      const { acknowledged, fixture } = run;
      failures += fixture.failures.length;
      assert.ok(fixture.failures.length <= 1);
      await settled();
      // If only a snapshot write failed, the log is healthy and still acknowledges its pending batches.
      if (fixture.failures.length > 0) {
        assert.equal(run.acknowledged, acknowledged, `an acknowledgement after the failure of ${operation}`);
      }
      for (const mode of modes) {
        const survivor = fs.reboot(mode, { seed: operation });
        await checkRecovery(survivor, workload, run.acknowledged, `failure at ${operation}, ${mode}`);
      }
    }
    console.log(`      ${failures} failures of the log`);
    assert.ok(failures > 0);
  });

  it("loses no acknowledged write if the recovery after an I/O error also fails", async () => {
    const whole = new SimFs({ seed: 1 });
    await runWorkload(whole, workload);
    for (const operation of sampled(whole.operations, 12)) {
      const fs = new SimFs({ seed: operation, failAt: { operation, code: "EIO" } });
      const run = await runWorkload(fs, workload);
      await settled();
      for (let again = 1; again <= 6; again++) {
        const failAt = { operation: again, code: "EIO" };
        const second = fs.reboot("clean", { seed: operation + again, failAt });
        // Nothing is closed, because the process would exit here.
        await openWal(logFixture(second).options).catch(() => undefined);
        const third = second.reboot("clean", { seed: again });
        await checkRecovery(third, workload, run.acknowledged, `failures at ${operation}, then at ${again}`);
      }
    }
  });

  it("loses no acknowledged write if a second crash interrupts the recovery", async () => {
    for (const crashAt of sampled(1500, 30)) {
      const fs = new SimFs({ seed: crashAt, crashAt });
      const run = await runWorkload(fs, workload);
      await settled();
      for (let again = 1; again <= 6; again++) {
        const second = fs.reboot("torn", { seed: crashAt + again, crashAt: again });
        await Promise.race([
          second.crashed,
          openWal(logFixture(second).options).then(
            () => undefined,
            () => undefined,
          ),
        ]);
        const third = second.reboot("torn", { seed: again });
        await checkRecovery(third, workload, run.acknowledged, `crash at ${crashAt}, then at ${again}`);
      }
    }
  });
});
