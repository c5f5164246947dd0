import assert from "node:assert/strict";
import { commandText, commandTextFor, flagText } from "../../../../src/lib/text/command-text.ts";

describe("commandText", () => {
  it("adds the program's name and the connection flags once, and not inside the user's text", () => {
    const invocation = {
      program: "npx metastore-kv",
      platform: "linux",
      connectionFlagsOf: () => [["--endpoints", "a:1"] as const],
    };
    assert.equal(
      commandTextFor(invocation, "undo", "7", ["--note", "Bob's fix for metastore import v1"]),
      String.raw`npx metastore-kv undo --endpoints a:1 7 --note 'Bob'\''s fix for metastore import v1'`,
    );
  });

  it("puts the flags first and then -- if an argument starts with a dash", () => {
    assert.equal(commandText("put", "k", "-1", ["--if-absent"]), "metastore put --if-absent -- k -1");
    assert.equal(commandText("get", Buffer.from("-neg/a")), "metastore get -- -neg/a");
    assert.equal(commandText("put", "k", "-"), "metastore put k -");
  });

  it("joins a flag and a value that starts with a dash", () => {
    assert.equal(flagText("--note", "--yes"), "--note=--yes");
  });

  it("writes the control characters and invalid bytes of a key as the CLI reads them", () => {
    assert.equal(commandText("get", Buffer.from("\ufeffé\n")), String.raw`metastore get '\xef\xbb\xbfé\x0a'`);
    assert.equal(commandText("get", Buffer.from([0x61, 0xff])), String.raw`metastore get 'a\xff'`);
    assert.equal(
      commandText("get", Buffer.from([0xf0, 0x9f, 0x98])),
      String.raw`metastore get '\xf0\x9f\x98'`,
    );
  });
});
