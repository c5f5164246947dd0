import assert from "node:assert/strict";
import { freeInSteps, renameDurably, retire, writeFully } from "../../../../src/lib/fs/file-operations.ts";
import type { Fs } from "../../../../src/lib/fs/fs.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";

const MIB = 1024 * 1024;

/** Creates the file /a with the given size, and records the later operations in `done`. */
async function setUp(sizeBytes: number): Promise<{ fs: Fs; done: string[] }> {
  const fs = new SimFs({ seed: 1 });
  const created = await fs.open("/a", { access: "create" });
  await writeFully(created, [Buffer.alloc(sizeBytes, 1)], 0);
  await created.close();
  const done: string[] = [];
  const record = (target: object, name: string): void => {
    const methods = target as Record<string, (...args: unknown[]) => unknown>;
    const method = methods[name]!;
    methods[name] = (...args) => {
      done.push([name, ...args].join(" "));
      return method.apply(target, args);
    };
  };
  for (const name of ["rename", "syncDirectory", "unlink"]) record(fs, name);
  const open = fs.open.bind(fs);
  fs.open = async (...args) => {
    const file = await open(...args);
    for (const name of ["truncate", "sync"]) record(file, name);
    return file;
  };
  return { fs, done };
}

describe("Gradual deletion of a large file", () => {
  it("renames the file and syncs its directory before freeing any disk space", async () => {
    const { fs, done } = await setUp(10);
    assert.equal(await retire(fs, "/a"), "/a.tmp");
    assert.deepEqual(done, ["rename /a /a.tmp", "syncDirectory /"]);
    await freeInSteps(fs, "/a.tmp");
    assert.deepEqual(await fs.readDirectory("/"), []);
  });

  it("truncates the file by 4 MiB at a time, with an fsync after each step", async () => {
    const { fs, done } = await setUp(9 * MIB);
    await freeInSteps(fs, "/a");
    assert.deepEqual(done, [`truncate ${5 * MIB}`, "sync", `truncate ${MIB}`, "sync", "unlink /a"]);
    assert.deepEqual(await fs.readDirectory("/"), []);
  });

  it("pauses after each truncation for four times as long as the truncation took, unless the caller marks the deletion as urgent", async () => {
    const { fs, done } = await setUp(13 * MIB);
    const clock = new SimClock();
    const open = fs.open.bind(fs);
    fs.open = async (...args) => {
      const file = await open(...args);
      const sync = file.sync.bind(file);
      file.sync = () => {
        clock.advance(5);
        return sync();
      };
      return file;
    };
    let isUrgent = false;
    const freed = freeInSteps(fs, "/a", { clock, isUrgent: () => isUrgent });
    const stepsAfter = async (ms: number): Promise<number> => {
      clock.advance(ms);
      for (let i = 0; i < 10; i++) await new Promise((resolve) => setImmediate(resolve));
      return done.filter((operation) => operation === "sync").length;
    };
    assert.equal(await stepsAfter(0), 1);
    assert.equal(await stepsAfter(19), 1);
    isUrgent = true;
    assert.equal(await stepsAfter(1), 3);
    await freed;
    assert.deepEqual(await fs.readDirectory("/"), []);
  });
});

describe("Renaming a file durably", () => {
  it("survives a power failure although the sync of a concurrent rename in the same directory fails", async () => {
    // The seed decides how much of the directory the failed sync writes.
    for (let seed = 1; seed <= 20; seed++) {
      const fs = new SimFs({ seed });
      for (const path of ["/a", "/b"]) fs.place(path, Buffer.of(1));
      const syncDirectory = fs.syncDirectory.bind(fs);
      fs.syncDirectory = (path) => {
        fs.syncDirectory = (later) => failed.catch(() => syncDirectory(later));
        fs.failNext("EIO");
        const failed = syncDirectory(path);
        return failed;
      };
      await Promise.all([
        assert.rejects(renameDurably(fs, "/a", "/failed"), { code: "EIO" }),
        renameDurably(fs, "/b", "/renamed"),
      ]);
      const names = await fs.reboot("dropped", { seed }).readDirectory("/");
      assert.ok(names.includes("renamed"), `seed ${seed}: found ${names}`);
    }
  });
});
