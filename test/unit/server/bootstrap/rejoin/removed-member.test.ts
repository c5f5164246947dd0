import assert from "node:assert/strict";
import { silentLogger } from "../../../../../src/lib/logger.ts";
import { isNewInstance, recordInstance } from "../../../../../src/server/bootstrap/index.ts";
import { defaultConfig } from "../../../../../src/server/config/index.ts";
import { pathsIn } from "../../../../../src/server/storage/index.ts";
import { SimFs } from "../../../../simulation/environment/disk.ts";

describe("recordInstance", () => {
  it("only warns if the disk is full, and records the value at a later start", async () => {
    const [fs, paths] = [new SimFs({ seed: 1 }), pathsIn("/member")];
    await fs.createDirectory(paths.member);
    const config = defaultConfig({ peers: { ...defaultConfig().peers, instance: "pod-1" } });
    const warnings: string[] = [];
    const log = { ...silentLogger, warn: (text: string) => void warnings.push(text) };
    fs.failNext("ENOSPC");
    await recordInstance(config, fs, paths, log);
    assert.equal(warnings.length, 1);
    assert.equal(await isNewInstance(config, fs, paths), true);
    await recordInstance(config, fs, paths, log);
    assert.equal(await isNewInstance(config, fs, paths), false);
  });
});
