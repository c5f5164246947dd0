import assert from "node:assert/strict";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createScratchDirectory } from "../../../../src/server/util/scratch-directory.ts";
import { missing } from "../../../support/harness/facilities.ts";
import { skipIf } from "../../../support/harness/skip.ts";

describe("createScratchDirectory", () => {
  let parent: string;
  beforeEach(() => {
    parent = mkdtempSync(join(tmpdir(), "scratch-"));
  });
  afterEach(() => rmSync(parent, { recursive: true }));

  it("creates a private directory, and leaves nothing after its removal", async function () {
    skipIf(this, missing.fileModes);
    const scratch = await createScratchDirectory(parent);
    writeFileSync(join(scratch.path, "file"), "");
    assert.equal(statSync(scratch.path).mode & 0o777, 0o700);
    await scratch.remove();
    assert.deepEqual(readdirSync(parent), []);
  });

  it("removes an abandoned directory, but none that is in use, is being created or is from another host", async () => {
    const used = await createScratchDirectory(parent);
    const root = dirname(used.path);
    const others = [`${root}1/data`, `${root}2`, join(parent, "metastore-scratch-0-0/data")];
    for (const path of others) mkdirSync(path, { recursive: true });
    const next = await createScratchDirectory(parent);
    assert.deepEqual([used.path, ...others].map(existsSync), [true, false, true, true]);
    await Promise.all([used.remove(), next.remove()]);
  });
});
