import assert from "node:assert/strict";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { QuotaMarker } from "../../../../src/server/runtime/background-tasks.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";

const path = "/quota-full";

describe("The marker file that records a full storage quota", () => {
  it("keeps its state across a power failure", async () => {
    let fs = new SimFs({ seed: 1 });
    const first = await QuotaMarker.open(fs, path, silentLogger);
    assert.equal(first.wasSet, false);
    for (const isFull of [true, true, false, true]) first.set(isFull);
    await first.close();
    fs = fs.reboot("dropped", { seed: 2 });
    const second = await QuotaMarker.open(fs, path, silentLogger);
    assert.equal(second.wasSet, true);
    second.set(false);
    await second.close();
    fs = fs.reboot("dropped", { seed: 3 });
    assert.equal((await QuotaMarker.open(fs, path, silentLogger)).wasSet, false);
  });

  it("causes only a warning if it cannot be written", async () => {
    const fs = new SimFs({ seed: 1 });
    const warnings: string[] = [];
    const marker = await QuotaMarker.open(fs, path, { ...silentLogger, warn: (text) => warnings.push(text) });
    fs.failNext("ENOSPC");
    marker.set(true);
    marker.set(true);
    await marker.close();
    assert.equal(warnings.length, 1);
    assert.equal((await QuotaMarker.open(fs, path, silentLogger)).wasSet, true);
  });
});
