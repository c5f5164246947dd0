import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { descriptorsMax, softLimitIn } from "../../../../src/lib/fs/fd-limit.ts";

describe("The limit of descriptors", () => {
  it("is the soft one of the system's text", () => {
    const line = (soft: string) =>
      `Max processes  7  8  processes\nMax open files            ${soft}    4096  files\n`;
    assert.equal(softLimitIn(line("1024")), 1_024);
    assert.equal(softLimitIn(line("unlimited")), Number.POSITIVE_INFINITY);
    assert.equal(softLimitIn(""), undefined);
  });

  it("is the one that this process was given", () => {
    const { href } = new URL("../../../../src/lib/fs/fd-limit.ts", import.meta.url);
    const script = `import(${JSON.stringify(href)}).then((m) => console.log(m.descriptorsMax()))`;
    const node = `exec "$0" --import tsx -e '${script}'`;
    const told = execFileSync("bash", ["-c", `ulimit -n 200; ${node}`, process.execPath], {
      encoding: "utf8",
    });
    assert.equal(Number(told), 200);
    assert.ok(descriptorsMax() >= 200);
  });
});
