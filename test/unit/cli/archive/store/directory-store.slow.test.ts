import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { collect, openStore } from "../../../../../src/cli/archive/store/index.ts";
import { SimFs } from "../../../../simulation/environment/disk.ts";
import { describeStoreContract, keysIn } from "../../../../support/archive/store-contract.ts";

describe("DirectoryStore", () => {
  let folder: string;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "metastore-store-"));
  });
  afterEach(() => rmSync(folder, { recursive: true }));
  const open = (name: string) => openStore(join(folder, name), { access: "write" });

  describeStoreContract(open);

  it("gives only the owner access, and removes a subdirectory with its last object", async () => {
    const store = await open("new");
    await store.put("a/b", Buffer.from("x"));
    const modes = ["new", "new/a", "new/a/b"].map((path) => statSync(join(folder, path)).mode & 0o777);
    assert.deepEqual(modes, [0o700, 0o700, 0o600]);
    writeFileSync(join(store.url, "a/c.0123abcd.part"), "left by a killed writer");
    await store.delete("a/b");
    assert.deepEqual(readdirSync(store.url), []);
  });

  it("fails every operation if its directory is missing, instead of creating it or looking empty", async () => {
    const store = await openStore(join(folder, "missing"), { access: "read" });
    const error = { reason: "storeMissing", message: /there is no directory .*missing$/ };
    await assert.rejects(keysIn(store), error);
    await assert.rejects(collect(store.get("a")), error);
    await assert.rejects(store.put("a/b", Buffer.from("x")), error);
    await assert.rejects(store.delete("a"), error);
    assert.deepEqual(readdirSync(folder), []);
  });

  it("does not list the temporary file of a killed writer", async () => {
    writeFileSync(join(folder, "a.0123abcd.part"), "x");
    assert.deepEqual(await keysIn(await open(".")), []);
  });

  it("does not replace a device", async () => {
    symlinkSync("/dev/null", join(folder, "null"));
    await assert.rejects((await open(".")).put("null", Buffer.from("x")), /not a regular file/);
  });

  it("keeps an acknowledged object through a power failure, and never shows a partial one, whichever operation fails", async () => {
    const bytes = Buffer.alloc((1 << 20) + 1, "x");
    for (let operation = 1, isStored = false; !isStored; operation++) {
      const fs = new SimFs({ seed: operation, failAt: { operation, code: "EIO" } });
      const storing = openStore("/var/archive", { access: "write", fs }).then((store) =>
        store.put("a/b/c", bytes),
      );
      isStored = await storing.then(
        () => true,
        (error) => assert.equal(error.name, "ObjectStoreError") ?? false,
      );
      const rebooted = fs.reboot("dropped", { seed: 1 });
      const store = await openStore("/var/archive", { access: "write", fs: rebooted });
      if (isStored || (await keysIn(store)).length > 0)
        assert.ok(bytes.equals(await collect(store.get("a/b/c"))), `failure of operation ${operation}`);
    }
  });

  it("keeps an object through a power failure if its put was repeated after an I/O error", async () => {
    // The seed decides how much of a directory a failed sync writes.
    for (let seed = 1; seed <= 10; seed++) {
      for (let operation = 1; operation <= 25; operation++) {
        const fs = new SimFs({ seed, failAt: { operation: 3 + operation, code: "EIO" } });
        await fs.createDirectory("/archive");
        await fs.syncDirectory("/");
        const store = await openStore("/archive", { access: "write", fs });
        await store.put("a/b/c", Buffer.of(1)).catch(() => store.put("a/b/c", Buffer.of(1)));
        const rebooted = await openStore("/archive", { access: "write", fs: fs.reboot("dropped", { seed }) });
        assert.deepEqual(
          await keysIn(rebooted),
          ["a/b/c"],
          `seed ${seed}, failure of operation ${operation}`,
        );
      }
    }
  });

  it("keeps an object through a power failure if a deletion in its folder fails during the put", async () => {
    for (let seed = 1; seed <= 10; seed++) {
      const fs = new SimFs({ seed });
      const store = await openStore("/archive", { access: "write", fs });
      await store.put("a/old", Buffer.of(1));
      const syncDirectory = fs.syncDirectory.bind(fs);
      let deletion: Promise<void> | undefined;
      // The put's sync waits until the deletion has gone as far as it can. The deletion's sync fails.
      fs.syncDirectory = async (path) => {
        if (deletion === undefined) {
          deletion = assert.rejects(store.delete("a/old"));
          await setImmediate();
        } else if (path === "/archive/a") fs.failNext("EIO");
        await syncDirectory(path);
      };
      await store.put("a/new", Buffer.of(1));
      await deletion;
      assert.ok(await fs.reboot("dropped", { seed }).stat("/archive/a/new"), `seed ${seed}`);
    }
  });
});
