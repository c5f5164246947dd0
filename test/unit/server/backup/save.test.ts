import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { StorageFailure, UsageError } from "../../../../src/lib/errors.ts";
import { readWhole } from "../../../../src/lib/fs/file-operations.ts";
import { NodeFs } from "../../../../src/lib/fs/fs.ts";
import { BackupFile } from "../../../../src/server/backup/backup-file.ts";
import { checkDigest } from "../../../../src/server/backup/digest-check.ts";
import { type BackupReport, inspectBackup } from "../../../../src/server/backup/reader.ts";
import { saveBackup } from "../../../../src/server/backup/save.ts";
import { SimFs, type SimFsOptions } from "../../../simulation/environment/disk.ts";
import { createState } from "../../../simulation/members/state-member.ts";
import { missing } from "../../../support/harness/facilities.ts";
import { skipIf } from "../../../support/harness/skip.ts";
import { putRequest } from "../api/requests.ts";
import { backupOf, blocksOf, busyState, fileOf } from "./backup-fixture.ts";

const path = "/backups/b.snap";
const old = Buffer.from("an older backup");

async function createFs(options: Partial<SimFsOptions> = {}): Promise<SimFs> {
  const empty = new SimFs({ seed: 1 });
  await empty.createDirectory("/backups");
  await empty.syncDirectory("/");
  empty.place(path, old);
  return empty.reboot("clean", { seed: 1, ...options });
}

async function inspect(fs: SimFs, path: string): Promise<BackupReport> {
  return await inspectBackup(await BackupFile.open(fs, path));
}

describe("Saving and inspecting a backup file", () => {
  let bytes: Buffer;
  before(async () => {
    bytes = await backupOf(busyState(1));
  });

  it("writes the received bytes durably and replaces an existing file", async () => {
    const fs = await createFs();
    const report = await saveBackup(fs, path, blocksOf(bytes, 1_000));
    assert.equal(report.sizeBytes, bytes.length);
    const survivor = fs.reboot("dropped", { seed: 2 });
    assert.deepEqual(survivor.contentOf(path), bytes);
    assert.deepEqual(await survivor.readDirectory("/backups"), ["b.snap"]);
    assert.deepEqual(await inspect(survivor, path), report);
  });

  it("calls fsync at least once for every MiB that it writes to the file", async () => {
    const state = createState();
    for (let i = 0; i < 5; i++) state.store.put(putRequest(`k${i}`, "v".repeat(900_000)));
    const fs = await createFs();
    const unsynced = [0];
    const { open } = fs;
    fs.open = async (name, options) => {
      const file = await open.call(fs, name, options);
      const { write, sync } = file;
      file.write = (buffers, position, done) => {
        unsynced[unsynced.length - 1]! += buffers.reduce((sum, { length }) => sum + length, 0);
        write.call(file, buffers, position, done);
      };
      file.sync = () => {
        unsynced.push(0);
        return sync.call(file);
      };
      return file;
    };
    const report = await saveBackup(fs, path, blocksOf(await backupOf(state), 65_536));
    const sum = unsynced.reduce((left, right) => left + right, 0);
    assert.equal(sum, report.sizeBytes);
    assert.ok(Math.max(...unsynced) <= 1_048_576, `${Math.max(...unsynced)} bytes between two syncs`);
  });

  describe("a backup of several MiB", () => {
    let large: Buffer;
    before(async () => {
      const state = createState();
      for (let i = 0; i < 5; i++) state.store.put(putRequest(`k${i}`, "v".repeat(900_000)));
      large = await backupOf(state);
    });

    it("is read back for its checksum before the download ends", async () => {
      const fs = await createFs();
      let readBytes = 0;
      const { open } = fs;
      fs.open = async (name, options) => {
        const file = await open.call(fs, name, options);
        const { read } = file;
        file.read = (target, position) => {
          readBytes += target.length;
          return read.call(file, target, position);
        };
        return file;
      };
      let readBytesAtEnd = 0;
      async function* download() {
        yield* blocksOf(large, 65_000);
        readBytesAtEnd = readBytes;
      }
      assert.deepEqual(await saveBackup(fs, path, download()), await inspectBackup(fileOf(large)));
      assert.ok(readBytesAtEnd > large.length / 2, `${readBytesAtEnd} of ${large.length} bytes`);
    });

    it("is rejected if one of its first bytes is wrong", async () => {
      const corrupt = Buffer.from(large);
      corrupt[100_000] ^= 1;
      const fs = await createFs();
      await assert.rejects(saveBackup(fs, path, blocksOf(corrupt, 65_000)), /SHA-256 does not match/);
      assert.deepEqual(fs.contentOf(path), old);
    });

    it("reports a write that fails while the download continues", async () => {
      const fs = await createFs({ failAt: { operation: 4, code: "ENOSPC" } });
      await assert.rejects(saveBackup(fs, path, blocksOf(large, 65_000)), /cannot write .*ENOSPC/);
      assert.deepEqual(await fs.readDirectory("/backups"), ["b.snap"]);
      assert.deepEqual(fs.contentOf(path), old);
    });
  });

  it("keeps the existing file if the stream is corrupt, truncated or interrupted", async () => {
    const corrupt = Buffer.from(bytes);
    corrupt[bytes.length - 50] = corrupt[bytes.length - 50]! ^ 4;
    async function* breaking(): AsyncGenerator<Uint8Array> {
      yield bytes.subarray(0, 2_000);
      throw new Error("the connection is gone");
    }
    const sources = [
      [blocksOf(corrupt), StorageFailure],
      [blocksOf(bytes.subarray(0, bytes.length - 1)), StorageFailure],
      [blocksOf(Buffer.alloc(0)), StorageFailure],
      [breaking(), /connection is gone/],
    ] as const;
    for (const [source, expected] of sources) {
      const fs = await createFs();
      await assert.rejects(saveBackup(fs, path, source), expected);
      assert.deepEqual(await fs.readDirectory("/backups"), ["b.snap"]);
      assert.deepEqual(fs.contentOf(path), old);
    }
  });

  it("reports a failure of any disk operation and removes the temporary file", async () => {
    const whole = await createFs();
    await saveBackup(whole, path, blocksOf(bytes, 1_000));
    for (let operation = 1; operation <= whole.operations; operation++) {
      const fs = await createFs({ failAt: { operation, code: "ENOSPC" } });
      await assert.rejects(saveBackup(fs, path, blocksOf(bytes, 1_000)), (error) => {
        assert.ok(error instanceof StorageFailure, String(error));
        assert.match(error.message, /cannot write \/backups\/b\.snap: ENOSPC/);
        assert.match(error.hint, /Free space/);
        return true;
      });
      assert.deepEqual(await fs.readDirectory("/backups"), ["b.snap"], `operation ${operation}`);
      // The last operation syncs the directory, after the rename has already replaced the old file.
      if (operation < whole.operations) assert.deepEqual(fs.contentOf(path), old, `operation ${operation}`);
    }
  });

  it("leaves either the old or the new file after a crash at any point", async () => {
    const whole = await createFs();
    await saveBackup(whole, path, blocksOf(bytes, 5_000));
    for (let crashAt = 1; crashAt <= whole.operations; crashAt++) {
      for (const mode of ["clean", "dropped", "torn"] as const) {
        const fs = await createFs({ seed: crashAt, crashAt });
        await Promise.race([saveBackup(fs, path, blocksOf(bytes, 5_000)), fs.crashed]);
        const found = fs.reboot(mode, { seed: crashAt }).contentOf(path);
        assert.ok(found.equals(old) || found.equals(bytes), `crash at ${crashAt}, ${mode}`);
      }
    }
  });

  it("rejects a path that is a directory, a device or in a missing directory", async () => {
    const fs = await createFs();
    const isUsageError = (error: unknown) => error instanceof UsageError;
    await assert.rejects(saveBackup(fs, "/backups", blocksOf(bytes)), isUsageError);
    await assert.rejects(saveBackup(fs, "/none/b.snap", blocksOf(bytes)), isUsageError);
    const device = new SimFs({ seed: 1 });
    device.stat = async () => ({ kind: "other", sizeBytes: 0, mode: 0o666, linkCount: 1 });
    await assert.rejects(saveBackup(device, "/dev/null", blocksOf(bytes)), /not a regular file/);
  });

  it("distinguishes an unreadable path from a corrupt file when a backup is inspected", async () => {
    const fs = await createFs();
    await assert.rejects(inspect(fs, "/backups/none"), UsageError);
    await assert.rejects(inspect(fs, "/backups"), UsageError);
    await assert.rejects(inspect(fs, path), StorageFailure);
    const pipe = new SimFs({ seed: 1 });
    pipe.stat = async () => ({ kind: "other", sizeBytes: 0, mode: 0o600, linkCount: 1 });
    await assert.rejects(inspect(pipe, "/pipe"), /not a regular file/);
  });
});

describe("BackupFile.ofPipe", () => {
  async function pipe(blocks: AsyncIterable<Uint8Array>, signal?: AbortSignal) {
    const directory = mkdtempSync(join(tmpdir(), "pipe-"));
    const piped = { name: "stdin", blocks, signal };
    const file = BackupFile.ofPipe(new NodeFs(), directory, piped);
    await file.catch(() => undefined);
    assert.deepEqual(readdirSync(directory), []);
    rmdirSync(directory);
    return await file;
  }

  it("buffers the stream in an unlinked file that reads like any other backup", async function () {
    skipIf(this, missing.posixFiles);
    const bytes = await backupOf(busyState(1));
    const file = await pipe(blocksOf(bytes, 777));
    assert.equal(file.sizeBytes, bytes.length);
    assert.deepEqual(await inspectBackup(file), await inspectBackup(fileOf(bytes)));
    await file.close();
  });

  it("never writes the plain bytes to the disk, and reads them back from any position", async () => {
    const header = (await backupOf(busyState(1))).subarray(0, 100);
    const bytes = Buffer.concat([header, Buffer.from("a known value, ".repeat(100))]);
    const fs = new SimFs({ seed: 1 });
    await fs.createDirectory("/tmp");
    fs.unlink = async () => undefined;
    const file = await BackupFile.ofPipe(fs, "/tmp", { name: "stdin", blocks: blocksOf(bytes, 7) });
    const stored = await readWhole(fs, join("/tmp", (await fs.readDirectory("/tmp"))[0]!));
    assert.deepEqual([stored.length, stored.includes("known")], [bytes.length, false]);
    for (const position of [0, 15, 16, 1_590]) {
      const target = Buffer.alloc(40);
      const count = await file.read(target, position);
      assert.deepEqual(target.subarray(0, count), bytes.subarray(position, position + 40));
    }
  });

  it("stops at the first bytes of a stream that is not a database", async () => {
    let count = 0;
    async function* zeros(): AsyncGenerator<Uint8Array> {
      while (++count < 100) yield Buffer.alloc(50);
    }
    await assert.rejects(pipe(zeros()), /does not start with the header of an etcd database/);
    assert.equal(count, 2);
  });

  it("stops before it fills the disk if the stream has a valid header", async () => {
    const bytes = await backupOf(busyState(1));
    const fs = new SimFs({ seed: 1 });
    await fs.createDirectory("/tmp");
    fs.freeBytes = async () => bytes.length;
    await assert.rejects(
      BackupFile.ofPipe(fs, "/tmp", { name: "stdin", blocks: blocksOf(bytes, 1_000) }),
      /cannot buffer the snapshot from stdin in \/tmp: it needs more than 90% of the \d+ free bytes/,
    );
  });

  it("stops when the signal is aborted and leaves no file behind", async () => {
    const controller = new AbortController();
    async function* blocks(): AsyncGenerator<Uint8Array> {
      yield Buffer.alloc(10);
      controller.abort();
      yield Buffer.alloc(10);
    }
    await assert.rejects(pipe(blocks(), controller.signal), { name: "AbortError" });
  });

  it("passes on the error of a server that stops sending, instead of blaming the disk", async () => {
    const failure = Object.assign(new Error("cannot reach the member"), { code: "UNAVAILABLE" });
    async function* blocks(): AsyncGenerator<Uint8Array> {
      yield Buffer.alloc(10);
      throw failure;
    }
    await assert.rejects(pipe(blocks()), (error) => error === failure);
  });

  it("names the temporary directory and suggests TMPDIR if the disk is full", async () => {
    const fs = new SimFs({ seed: 1 });
    await fs.createDirectory(tmpdir());
    fs.capacityBytes = 0;
    const piped = BackupFile.ofPipe(fs, tmpdir(), { name: "stdin", blocks: blocksOf(Buffer.alloc(10)) });
    await assert.rejects(piped, (error) => {
      assert.ok(error instanceof StorageFailure, String(error));
      assert.ok(
        error.message.startsWith(`cannot buffer the snapshot from stdin in ${tmpdir()}: ENOSPC`),
        error.message,
      );
      assert.match(error.hint, /TMPDIR/);
      return true;
    });
  });
});

describe("Verifying the checksum of a streamed backup", () => {
  it("accepts the stream only if it ends with the SHA-256 of the preceding bytes, however the stream is split into blocks", async () => {
    const bytes = await backupOf(busyState(1));
    for (const blockBytes of [5, 32, 4_096, bytes.length]) {
      const whole = await checkDigest(blocksOf(bytes, blockBytes), "b");
      assert.deepEqual(whole, { sizeBytes: bytes.length, sha256: bytes.subarray(-32) });
    }
    for (const wrong of [bytes.subarray(1), bytes.subarray(0, -1), Buffer.alloc(32), Buffer.alloc(0)])
      await assert.rejects(checkDigest(blocksOf(wrong, 4_096), "b"), /b: the file's SHA-256 does not match/);
  });
});
