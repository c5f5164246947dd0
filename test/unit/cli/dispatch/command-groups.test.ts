import assert from "node:assert/strict";
import { groupCommands } from "../../../../src/cli/dispatch/command-groups.ts";
import { commands } from "../../../../src/program.ts";

describe("The command groups in the CLI's top-level help", () => {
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

  it("put a command that belongs to no group under the heading OTHER", () => {
    assert.deepEqual(groupCommands(["novel", "get"]), [
      ["READ AND WRITE KEYS", ["get"]],
      ["OTHER", ["novel"]],
    ]);
  });
});
