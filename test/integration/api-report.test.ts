import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { repositoryRoot } from "../support/harness/index.ts";

const EXPORTS_MAX = 100;

describe("The API report", () => {
  const report = readFileSync(join(repositoryRoot, "api/client.api.md"), "utf8");

  it("matches the declarations of both entry points", async function () {
    this.timeout(120_000);
    await promisify(execFile)(process.execPath, ["scripts/api-report.js", "--check"], {
      cwd: repositoryRoot,
    }).catch(({ stdout, stderr }) =>
      assert.fail(`${stdout}${stderr}\nIf the change of the API is intended, run \`npm run docs -- api\`.`),
    );
  });

  it(`has at most ${EXPORTS_MAX} exports in the main entry point`, () => {
    // An overloaded function has several declarations.
    const names = new Set(
      report.match(/(?<=^export (abstract )?(class|const|function|interface|type) )\w+/gm),
    );
    assert.ok(names.has("connect"));
    assert.ok(names.size <= EXPORTS_MAX, `src/index.ts has ${names.size} exports`);
  });

  it("mentions neither byte strings nor protobuf messages", () => {
    assert.deepEqual(report.match(/\bByteString\b|\bcodec\.\w+|\bnamespace \w+ \{/g), null);
  });
});
