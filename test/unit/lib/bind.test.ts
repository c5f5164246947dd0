import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";

describe("bind", function () {
  this.timeout(60_000);

  it("gives a worker of node:cluster its own port, and a socket as its directory lock", async () => {
    const directory = mkdtempSync(join(tmpdir(), "metastore-bind-"));
    const args = ["--import", "tsx", join(import.meta.dirname, "cluster-worker.ts"), directory];
    try {
      const { stdout } = await promisify(execFile)(process.execPath, args);
      assert.deepEqual(JSON.parse(stdout), {
        secondBind: "EADDRINUSE",
        isInPrimary: false,
        isLockSocket: true,
      });
    } finally {
      rmSync(directory, { recursive: true });
    }
  });
});
