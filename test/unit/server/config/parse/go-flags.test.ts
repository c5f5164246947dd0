import assert from "node:assert/strict";
import { readGoFlags, serveFlags } from "../../../../../src/server/config/index.ts";

const read = (...words: string[]) => readGoFlags(words, serveFlags);

describe("Parsing of Go-style command-line flags", () => {
  it("accepts one or two dashes, and a value after a space or an equals sign", () => {
    const flags = { name: "n1", "data-dir": "d" };
    assert.deepEqual(read("--name", "n1", "-data-dir=d"), { flags, rest: [] });
    assert.deepEqual(read("-name", "n1", "--data-dir=d"), { flags, rest: [] });
  });

  it("uses the last value of a repeated flag", () => {
    assert.deepEqual(read("--name=a", "--initial-cluster-token", "x", "--name", "b").flags, {
      name: "b",
      "initial-cluster-token": "x",
    });
  });

  it("merges repeated --feature-gates flags, and does not take the argument after -v as its value", () => {
    const { flags } = read("--feature-gates=A=true", "-v", "--feature-gates", "B=true");
    assert.deepEqual(flags, { "feature-gates": "A=true,B=true", v: "true" });
  });

  it("takes the value of a boolean flag only after an equals sign", () => {
    assert.deepEqual(read("--pre-vote", "--strict-reconfig-check=false", "word"), {
      flags: { "pre-vote": "true", "strict-reconfig-check": "false" },
      rest: ["word"],
    });
  });

  it("accepts a value that starts with a dash, is empty or contains an equals sign", () => {
    const { flags } = read("--name", "-a", "--config-file=", "--initial-cluster", "n1=http://h:2380");
    assert.deepEqual(flags, { name: "-a", "config-file": "", "initial-cluster": "n1=http://h:2380" });
  });

  it("passes through unknown arguments and everything after --", () => {
    const words = ["--no-such=1", "-o", "json", "--name"];
    assert.deepEqual(read(...words), { flags: {}, rest: words });
    assert.deepEqual(read("-name").rest, ["--name"]);
    assert.deepEqual(read("--", "--name", "a"), { flags: {}, rest: ["--", "--name", "a"] });
  });
});
