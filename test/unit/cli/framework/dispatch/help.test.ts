import assert from "node:assert/strict";
import { commandGroups, groupCommands } from "../../../../../src/cli/framework/dispatch/help.ts";
import { commands } from "../../../../../src/program.ts";

describe("The command groups in the CLI's top-level help", () => {
  const names = [...new Set(Object.keys(commands).map((name) => name.split(" ")[0]!))];

  it("list every command exactly once, and name no command that does not exist", () => {
    assert.deepEqual(
      groupCommands(names)
        .flatMap(([, members]) => members)
        .sort(),
      names.sort(),
    );
    for (const name of Object.values(commandGroups).flat()) assert.ok(names.includes(name), name);
  });

  it("put a command that belongs to no group under the heading OTHER", () => {
    assert.deepEqual(groupCommands(["novel", "get"]), [
      ["READ AND WRITE KEYS", ["get"]],
      ["OTHER", ["novel"]],
    ]);
  });
});
