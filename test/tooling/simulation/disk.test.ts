import assert from "node:assert/strict";
import { writeFully } from "../../../src/lib/fs/file-operations.ts";
import { errorCode, type FsFile } from "../../../src/lib/fs/fs.ts";
import { type CrashMode, SimFs } from "../../simulation/environment/disk.ts";

const SEEDS = 60;
const path = "/data/file";

/** Creates a disk with an empty, durable /data/file, and opens that file. */
async function setUp(seed = 1, isDurable = false): Promise<{ fs: SimFs; file: FsFile }> {
  const fs = new SimFs({ seed });
  await fs.createDirectory("/data");
  await fs.syncDirectory("/");
  const file = await fs.open(path, { access: "create", durable: isDurable });
  await fs.syncDirectory("/data");
  return { fs, file };
}

const write = (file: FsFile, text: string, position = 0): Promise<void> =>
  writeFully(file, [Buffer.from(text)], position);

const textAfter = (fs: SimFs, mode: CrashMode): string =>
  fs.reboot(mode, { seed: 1 }).contentOf(path).toString();

const failsWith =
  (code: string) =>
  (error: unknown): boolean =>
    errorCode(error) === code;

/** Runs a scenario with many seeds and returns the distinct outcomes, sorted. */
async function outcomes(scenario: (seed: number) => Promise<string>): Promise<string[]> {
  const found = new Set<string>();
  for (let seed = 0; seed < SEEDS; seed++) found.add(await scenario(seed));
  return [...found].sort();
}

describe("SimFs (the simulated file system)", () => {
  it("may lose data on power loss after a failed fsync, even if a later fsync succeeds and reads return the data", async () => {
    const found = await outcomes(async (seed) => {
      const { fs, file } = await setUp(seed);
      await write(file, "ab");
      fs.failNext("EIO");
      await assert.rejects(file.sync(), failsWith("EIO"));
      await file.sync();
      assert.equal(fs.contentOf(path).toString(), "ab");
      return textAfter(fs, "dropped");
    });
    assert.deepEqual(found, ["", "a", "ab"]);
  });

  it("may lose the data of a failed synchronous write on power loss, unless the data is written again", async () => {
    const found = await outcomes(async (seed) => {
      const { fs, file } = await setUp(seed, true);
      fs.failNext("EIO");
      await assert.rejects(write(file, "ab"), failsWith("EIO"));
      const next = fs.reboot("clean", { seed });
      const seen = next.contentOf(path).toString();
      const again = await next.open(path, { access: "write", durable: true });
      await again.sync();
      const kept = textAfter(next.copy({ seed }), "dropped");
      await write(again, "ab");
      assert.equal(textAfter(next, "dropped"), "ab");
      return `${seen}>${kept}`;
    });
    assert.ok(found.includes("ab>"), `expected data that is readable but lost on power loss: ${found}`);
    assert.ok(found.includes("ab>ab"), `expected data that is readable and durable: ${found}`);
  });

  it("may lose a rename on power loss after a failed directory sync, until the directory is changed and synced again", async () => {
    const namesAfter = async (fs: SimFs): Promise<string> =>
      (await fs.copy({ seed: 1 }).reboot("dropped", { seed: 1 }).readDirectory("/data")).join();
    const found = await outcomes(async (seed) => {
      const { fs } = await setUp(seed);
      await fs.rename(path, "/data/renamed");
      fs.failNext("EIO");
      await assert.rejects(fs.syncDirectory("/data"), failsWith("EIO"));
      await fs.syncDirectory("/data");
      assert.deepEqual(await fs.readDirectory("/data"), ["renamed"]);
      const kept = await namesAfter(fs);
      await fs.open("/data/other", { access: "create" });
      await fs.syncDirectory("/data");
      assert.equal(await namesAfter(fs), "other,renamed");
      return kept;
    });
    assert.deepEqual(found, ["file", "renamed"]);
  });

  it("may undo an unsynced rename, unlink or mkdir on power loss", async () => {
    const changes: Record<string, (fs: SimFs) => Promise<void>> = {
      new: (fs) => fs.rename(path, "/data/new"),
      "": (fs) => fs.unlink(path),
      "directory,file": (fs) => fs.createDirectory("/data/directory/below"),
    };
    for (const [after, change] of Object.entries(changes)) {
      const scenario = (mode: CrashMode, isSynced: boolean) => async (seed: number) => {
        const { fs } = await setUp(seed);
        await change(fs);
        if (isSynced) await fs.syncDirectory("/data");
        return (await fs.reboot(mode, { seed }).readDirectory("/data")).join();
      };
      assert.deepEqual(await outcomes(scenario("clean", false)), [after]);
      assert.deepEqual(await outcomes(scenario("dropped", false)), ["file"]);
      assert.deepEqual(await outcomes(scenario("torn", false)), [after, "file"].sort());
      for (const mode of ["dropped", "torn"] as const)
        assert.deepEqual(await outcomes(scenario(mode, true)), [after]);
    }
  });

  it("writes only the prefix that fits on a full disk, and accepts the write once there is space", async () => {
    const { fs, file } = await setUp();
    fs.capacityBytes = 3;
    await assert.rejects(write(file, "abcdef"), failsWith("ENOSPC"));
    assert.equal(fs.contentOf(path).toString(), "abc");
    await write(file, "xyz");
    await assert.rejects(fs.lock("/data/lock"), failsWith("ENOSPC"));
    fs.capacityBytes = 6;
    await write(file, "abcdef");
    assert.equal(fs.contentOf(path).toString(), "abcdef");
  });

  it("fails to open files when file descriptors have run out, but keeps open files usable", async () => {
    const { fs, file } = await setUp();
    fs.isWithoutDescriptors = true;
    for (const operation of [
      () => fs.open(path, { access: "read" }),
      () => fs.open("/data/new", { access: "create" }),
      () => fs.readDirectory("/data"),
      () => fs.syncDirectory("/data"),
      () => fs.lock("/data/lock"),
    ]) {
      await assert.rejects(operation, failsWith("EMFILE"));
    }
    await write(file, "ab");
    await file.sync();
    fs.isWithoutDescriptors = false;
    assert.deepEqual(await fs.readDirectory("/data"), ["file"]);
    assert.equal(textAfter(fs, "dropped"), "ab");
  });

  it("keeps simulating a full disk and a shortage of file descriptors after a reboot", async () => {
    for (const mode of ["clean", "dropped", "torn"] as const) {
      const { fs } = await setUp();
      Object.assign(fs, { capacityBytes: 0, isWithoutDescriptors: true });
      const next = fs.reboot(mode, { seed: 1 });
      assert.deepEqual([next.capacityBytes, next.isWithoutDescriptors], [0, true]);
    }
  });
});
