import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { commands } from "../../src/program.ts";

describe("The table of CLI commands", () => {
  it("has one command for each file in src/commands, with the same name", async () => {
    const folder = fileURLToPath(new URL("../../src/commands", import.meta.url));
    const files = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) =>
      name.endsWith(".ts"),
    );
    assert.deepEqual(
      Object.keys(commands).sort(),
      files.map((name) => name.replace(/(\/index)?\.ts$/, "").replace("/", " ")).sort(),
    );
    for (const load of Object.values(commands)) assert.equal(typeof (await load()).default, "function");
  });

  it("contains no command that falls back to reading stdin when an argument is missing", async () => {
    for (const [name, load] of Object.entries(commands)) {
      const { args = {} } = (await load()).default as { args?: Record<string, { ignoreStdin?: boolean }> };
      for (const arg of Object.values(args)) assert.equal(arg.ignoreStdin, true, name);
    }
  });
});
