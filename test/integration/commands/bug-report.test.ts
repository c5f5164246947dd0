/** Plants bugs in the built program with a preloaded module, and checks that a user could report them. */

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { exitCode } from "../../../src/cli/framework/errors/exit-codes.ts";
import { freePort } from "../../support/harness/ports.ts";
import { repositoryRoot } from "../../support/harness/programs.ts";
import { cleanUp, metastore, startCli, temporaryFolder } from "../support/cli-process.ts";

function preloading(script: string): Record<string, string> {
  const path = join(temporaryFolder(), "bug.cjs");
  writeFileSync(path, script);
  return { NODE_OPTIONS: `--require ${path}` };
}

/** Returns the source line of the first frame of a stack trace that is in src/. */
function firstSourceLine(stack: string): string {
  const [, file, line] = /at .*?(src\/[\w/-]+\.ts):(\d+):\d+/.exec(stack) ?? assert.fail(stack);
  return readFileSync(join(repositoryRoot, file!), "utf8").split("\n")[Number(line) - 1]!;
}

describe("A bug", function () {
  this.timeout(60_000);
  after(cleanUp);

  for (const [where, failure] of [
    ["in a command", "throw error"],
    ["in a callback", "queueMicrotask(() => { throw error; })"],
  ]) {
    it(`${where} is called a bug, with the source line that caused it`, async () => {
      const env = preloading(`const { stringify } = JSON;
        JSON.stringify = (value, ...rest) => {
          if (value?.contexts !== undefined) { const error = new TypeError("planted"); ${failure}; }
          return stringify(value, ...rest);
        };`);
      const result = await metastore(["context", "list", "-o", "json"], { env });
      const { error } = JSON.parse(result.stderr);
      assert.deepEqual([result.exitCode, error.why], [exitCode.assertion, "this is a bug in MetaStore"]);
      assert.match(firstSourceLine(error.hint), /JSON\.stringify\(/);
    });
  }

  it("in a member is logged with the source line that caused it", async () => {
    const env = preloading(`const { prototype } = require("node:http").ServerResponse;
      prototype.setHeader = () => { throw new TypeError("planted"); };`);
    const url = `http://127.0.0.1:${await freePort()}`;
    const flags = [
      "--listen-client-urls",
      url,
      "--advertise-client-urls",
      url,
      "--listen-peer-urls",
      "http://127.0.0.1:0",
    ];
    const member = await startCli(["serve", "--data-dir", join(temporaryFolder(), "data"), ...flags], env);
    await member.prints("serving the etcd API");
    await fetch(`${url}/version`).catch(() => undefined);
    await member.prints("planted");
    assert.match(firstSourceLine(member.output), /setHeader\(/);
  });
});
