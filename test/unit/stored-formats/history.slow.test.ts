import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { repositoryRoot } from "../../support/harness/programs.ts";
import { skipIf } from "../../support/harness/skip.ts";

const git = (...words: string[]) => spawnSync("git", words, { cwd: repositoryRoot, encoding: "utf8" });

describe("The records of what earlier commits have stored", () => {
  for (const [file, record] of [
    ["test/unit/stored-formats/digests.txt", /(?<=^\+)\w.+/gm],
    ["test/support/fixtures/release/fixtures.ts", /(?<=^\+ +)"?\w+"?: "[0-9a-f]{64}"/gm],
  ] as const)
    it(`are all still in ${file}`, function () {
      const hasHistory = git("rev-parse", "--is-shallow-repository").stdout === "false\n";
      skipIf(this, !hasHistory && "needs the whole Git history");
      const committed =
        git("log", "--patch", "--format=", "--no-color", "--", file).stdout.match(record) ?? [];
      assert.notEqual(committed.length, 0);
      const text = readFileSync(join(repositoryRoot, file), "utf8");
      assert.deepEqual(
        committed.filter((each) => !text.includes(each)),
        [],
      );
    });
});
