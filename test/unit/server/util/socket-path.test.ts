import assert from "node:assert/strict";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freeSocketPath } from "../../../../src/server/util/socket-path.ts";
import { missing } from "../../../support/harness/facilities.ts";
import { skipIf } from "../../../support/harness/skip.ts";

describe("freeSocketPath (removes a stale Unix socket file)", () => {
  it("does nothing if the path is a listening socket, is a regular file or does not exist", async function () {
    skipIf(this, missing.unixSockets);
    const folder = mkdtempSync(join(tmpdir(), "metastore-socket-"));
    const [live, file] = [join(folder, "live"), join(folder, "file")];
    writeFileSync(file, "text");
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(live, resolve));
    try {
      for (const path of [live, file, join(folder, "nothing")]) await freeSocketPath(path);
      assert.deepEqual([existsSync(live), existsSync(file)], [true, true]);
    } finally {
      server.close();
      rmSync(folder, { recursive: true, force: true });
    }
  });
});
