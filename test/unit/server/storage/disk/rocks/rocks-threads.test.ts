import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { getPriority, tmpdir } from "node:os";
import { join } from "node:path";
import { NodeFs } from "../../../../../../src/lib/fs/fs.ts";
import { lowerCompactionPriority } from "../../../../../../src/server/storage/disk/rocks/rocks-database.ts";
import { openRocksDatabase } from "../../../../../../src/server/storage/index.ts";
import { rocksSkipReason } from "../../../../../contract/rocks-module.ts";
import { missing } from "../../../../../support/harness/facilities.ts";
import { skipIf } from "../../../../../support/harness/skip.ts";

const fs = new NodeFs();

describe("Lowering the CPU priority of RocksDB's compaction threads", () => {
  let tasks: string;
  beforeEach(async () => {
    tasks = await mkdtemp(join(tmpdir(), "metastore-tasks-"));
  });
  afterEach(() => rm(tasks, { recursive: true }));

  async function thread(id: number, name: string): Promise<void> {
    await mkdir(join(tasks, String(id)));
    await writeFile(join(tasks, String(id), "comm"), `${name}\n`);
  }

  it("lowers the priority of compaction threads only", async function () {
    skipIf(this, process.platform !== "linux" && "requires Linux");
    // Child processes stand in for threads, because the same system call sets the priority of both.
    const processes = [0, 1].map(() => spawn(process.execPath, ["-e", "setInterval(() => {}, 1000)"]));
    try {
      const [compacting = 0, flushing = 0] = processes.map(({ pid }) => pid);
      const before = getPriority(flushing);
      await thread(flushing, "rocksdb:high");
      assert.equal(await lowerCompactionPriority(fs, tasks), 0, "there is no compaction thread yet");
      await thread(compacting, "rocksdb:low");
      assert.equal(await lowerCompactionPriority(fs, tasks), 1);
      assert.deepEqual([getPriority(compacting), getPriority(flushing)], [10, before]);
    } finally {
      for (const each of processes) each.kill();
    }
  });

  it("does nothing if a thread has exited or the /proc directory that lists the threads is missing", async function () {
    skipIf(this, process.platform !== "linux" && "requires Linux");
    await mkdir(join(tasks, "4194305"));
    assert.equal(await lowerCompactionPriority(fs, tasks), 0);
    await writeFile(join(tasks, "4194305", "comm"), "rocksdb:low\n");
    assert.equal(await lowerCompactionPriority(fs, tasks), 0, "there is no such process");
    assert.equal(await lowerCompactionPriority(fs, join(tasks, "none")), 0);
  });

  it("happens automatically when a RocksDB database is opened", async function () {
    skipIf(this, missing.proc || rocksSkipReason);
    const options = { path: join(tasks, "db"), cacheSizeBytes: 1 << 20, writeBufferSizeBytes: 1 << 20 };
    const database = await openRocksDatabase(options);
    const names = await Promise.all(
      (await readdir("/proc/self/task")).map(async (id) => ({
        id: Number(id),
        name: await readFile(`/proc/self/task/${id}/comm`, "utf8").catch(() => "ended"),
      })),
    );
    const compacting = names.filter(({ name }) => name.startsWith("rocksdb:low"));
    assert.deepEqual(
      compacting.map(({ id }) => getPriority(id)),
      [10],
    );
    await database.close();
  });
});
