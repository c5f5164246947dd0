import assert from "node:assert/strict";
import { type ChangeLogSettings, readKeptLimits } from "../../../../src/history/change-files/index.ts";
import { toUtf8 } from "../../../../src/lib/bytes.ts";
import { loadConfig } from "../../../../src/server/config/index.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";
import { RecordingLog } from "../../server/peer/peer-fixture.ts";

const DAY_MS = 86_400_000;
const GIB = 1024 ** 3;

/** Starts once with each pair of flags, and returns the days and GiB of the last start. */
async function limitsAfter(...starts: (readonly [days?: number, gib?: number])[]) {
  const fs = new SimFs({ seed: 1 });
  fs.totalBytes = async () => 100 * GIB;
  let settings: ChangeLogSettings | undefined;
  for (const [days, gib] of starts) {
    const given = {
      retentionMs: (days ?? 30) * DAY_MS,
      isRetentionDefault: days === undefined,
      sizeBytesMax: gib && gib * GIB,
      excluded: [],
    };
    const limits = await readKeptLimits(fs, "/limits", given, new RecordingLog());
    await limits.save();
    ({ settings } = limits);
  }
  return [settings!.retentionMs / DAY_MS, settings!.sizeBytesMax && settings!.sizeBytesMax / GIB];
}

/** Starts a member once with each list of flags, and returns the excluded prefixes of the last start. */
async function excludedAfter(...starts: Record<string, string>[]): Promise<string[]> {
  const fs = new SimFs({ seed: 1 });
  let excluded: string[] = [];
  for (const flags of starts) {
    const { changeLog } = loadConfig({ flags, env: {}, readFile: () => 'change-log-exclude: ""' });
    const limits = await readKeptLimits(fs, "/limits", changeLog, new RecordingLog());
    await limits.save();
    excluded = limits.settings.excluded.map(toUtf8);
  }
  return excluded;
}

describe("The excluded prefixes of a change log", () => {
  const exclude = (value: string) => ({ "change-log-exclude": value });

  it("stay through starts without the flag", async () => {
    assert.deepEqual(await excludedAfter(exclude("a/,ü b\n/"), {}, { "change-log-retention": "7d" }), [
      "a/",
      "ü b\n/",
    ]);
  });

  it("are replaced by another list", async () => {
    assert.deepEqual(await excludedAfter(exclude("a/"), exclude("b/"), {}), ["b/"]);
  });

  it("are cleared by an empty value of the flag or in the config file", async () => {
    assert.deepEqual(await excludedAfter(exclude("a/"), exclude(""), {}), []);
    assert.deepEqual(await excludedAfter(exclude("a/"), { "config-file": "config.yaml" }, {}), []);
  });
});

describe("The limits of a change log", () => {
  it("stay raised through starts without the flags", async () => {
    assert.deepEqual(await limitsAfter([90, 20], [], []), [90, 20]);
  });

  it("fall only as far as a flag says", async () => {
    assert.deepEqual(await limitsAfter([90, 20], [30], []), [30, 20]);
    assert.deepEqual(await limitsAfter([90, 20], [7, 1]), [7, 1]);
  });

  it("return to the defaults if flags with lower values are removed", async () => {
    assert.deepEqual(await limitsAfter([7, 1], []), [30, undefined]);
  });
});
