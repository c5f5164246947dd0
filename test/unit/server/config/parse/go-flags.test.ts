import assert from "node:assert/strict";
import { readGoFlags, serveFlags } from "../../../../../src/server/config/index.ts";

const read = (...words: string[]) => readGoFlags(words, serveFlags);

describe("Flags of a command line are read as Go reads them", () => {
  it("with one dash or two, with a space or an equals sign", () => {
    const flags = { name: "n1", "data-dir": "d" };
    assert.deepEqual(read("--name", "n1", "-data-dir=d"), { flags, rest: [] });
    assert.deepEqual(read("-name", "n1", "--data-dir=d"), { flags, rest: [] });
  });

  it("where one is given more than once, the last counts", () => {
    assert.deepEqual(read("--name=a", "--initial-cluster-token", "x", "--name", "b").flags, {
      name: "b",
      "initial-cluster-token": "x",
    });
  });

  it("switches take no word, but may have a value", () => {
    assert.deepEqual(read("--pre-vote", "--strict-reconfig-check=false", "word"), {
      flags: { "pre-vote": "true", "strict-reconfig-check": "false" },
      rest: ["word"],
    });
  });

  it("a value may begin with a dash, be empty, or hold an equals sign", () => {
    const { flags } = read("--name", "-a", "--config-file=", "--initial-cluster", "n1=http://h:2380");
    assert.deepEqual(flags, { name: "-a", "config-file": "", "initial-cluster": "n1=http://h:2380" });
  });

  it("what is none of them is left as it is, and so is all behind --", () => {
    const words = ["--no-such=1", "-o", "json", "--name"];
    assert.deepEqual(read(...words), { flags: {}, rest: words });
    assert.deepEqual(read("-name").rest, ["--name"]);
    assert.deepEqual(read("--", "--name", "a"), { flags: {}, rest: ["--", "--name", "a"] });
  });
});
