import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { repositoryRoot } from "../support/harness/index.ts";

/** Declarations from which a public type is derived, but which no parameter, result or property has as its type. */
const buildingBlocks = ["Emitter", "ErrorKind", "ErrorRow", "GrpcCode"];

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

  it("exports every type that a signature uses", () => {
    assert.deepEqual(report.match(/(?<=^(abstract )?(class|interface|type) )\w+/gm), buildingBlocks);
  });

  it("mentions neither byte strings nor protobuf messages", () => {
    assert.deepEqual(report.match(/\bByteString\b|\bcodec\.\w+|\bnamespace \w+ \{/g), null);
  });
});
