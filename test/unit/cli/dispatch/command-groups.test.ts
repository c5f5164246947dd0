import assert from "node:assert/strict";
import { groupCommands } from "../../../../src/cli/dispatch/command-groups.ts";
import { commands } from "../../../../src/program.ts";

describe("The groups of the top-level help", () => {
  const names = [...new Set(Object.keys(commands).map((name) => name.split(" ")[0]!))];

  it("contain every command exactly once", () => {
    const groups = groupCommands(names);
    assert.equal(
      groups.find(([heading]) => heading === "OTHER")?.[1],
      undefined,
      "add the command to commandGroups",
    );
    assert.deepEqual(groups.flatMap(([, members]) => members).sort(), names.sort());
  });

  it("list a command that has no group under OTHER", () => {
    assert.deepEqual(groupCommands(["novel", "get"]), [
      ["READ AND WRITE KEYS", ["get"]],
      ["OTHER", ["novel"]],
    ]);
  });
});
