import assert from "node:assert/strict";
import { commands } from "../../src/program.ts";

describe("The table of CLI commands", () => {
  it("names each command after the path of its file, which exports the command's class", async () => {
    for (const name of ["get", "cluster resize", "lease grant"]) assert.ok(name in commands, name);
    for (const load of Object.values(commands)) assert.equal(typeof (await load()).default, "function");
  });

  it("contains no command that falls back to reading stdin when an argument is missing", async () => {
    for (const [name, load] of Object.entries(commands)) {
      const { args = {} } = (await load()).default as { args?: Record<string, { ignoreStdin?: boolean }> };
      for (const arg of Object.values(args)) assert.equal(arg.ignoreStdin, true, name);
    }
  });
});
