import assert from "node:assert/strict";
import { splitCommand } from "../../../../src/cli/scripting/index.ts";
import Watch from "../../../../src/commands/watch.ts";

describe("Splitting CLI arguments at '--' from the external command to run", () => {
  for (const [line, own, command] of [
    ["key -- reload --now -- x", "key", "reload --now -- x"],
    ["--prefix a -- reload", "--prefix a", "reload"],
    ["--rev=1 a b -- reload", "--rev=1 a b", "reload"],
    ["-- -key", "-- -key", undefined],
    ["--rev 1 -qo json -- -key end", "--rev 1 -qo json -- -key end", undefined],
    ["-- -key -- reload", "-- -key", "reload"],
  ] as const) {
    it(`finds ${command === undefined ? "no command" : `the command "${command}"`} in "${line}"`, () => {
      const expected = { own: own.split(" "), command: command?.split(" ") };
      assert.deepEqual(splitCommand(line.split(" "), Watch), expected);
    });
  }

  it("rejects a separator that no command follows", () => {
    assert.throws(() => splitCommand(["key", "--"], Watch), /no command follows --/);
  });
});
