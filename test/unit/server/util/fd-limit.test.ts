import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { descriptorsMax, softLimitIn } from "../../../../src/server/util/fd-limit.ts";
import { missing } from "../../../support/harness/facilities.ts";
import { skipIf } from "../../../support/harness/skip.ts";

describe("The file descriptor limit", () => {
  it("is parsed from the soft limit in /proc/self/limits", () => {
    const line = (soft: string) =>
      `Max processes  7  8  processes\nMax open files            ${soft}    4096  files\n`;
    assert.equal(softLimitIn(line("1024")), 1_024);
    assert.equal(softLimitIn(line("unlimited")), Number.POSITIVE_INFINITY);
    assert.equal(softLimitIn(""), undefined);
  });

  it("equals the limit set with ulimit -n", function () {
    skipIf(this, missing.posixShell);
    const { href } = new URL("../../../../src/server/util/fd-limit.ts", import.meta.url);
    const script = `import(${JSON.stringify(href)}).then((m) => console.log(m.descriptorsMax()))`;
    const node = `exec "$0" -e '${script}'`;
    const output = execFileSync("sh", ["-c", `ulimit -n 200; ${node}`, process.execPath], {
      encoding: "utf8",
    });
    assert.equal(Number(output), 200);
    assert.ok(descriptorsMax() >= 200);
  });
});
