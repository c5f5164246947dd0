import assert from "node:assert/strict";
import { type Interfaces, Parser } from "@oclif/core";
import { commands } from "../../../../../src/program.ts";
import { toErrorReport } from "../../../../../src/tools/cli/errors/error-report.ts";
import { noteFlag } from "../../../../../src/tools/cli/flags.ts";

/** The commands and topics that never put or delete a key on their own behalf. */
const nonWriting = new Set([
  ...["blame", "diff", "du", "export", "get", "history", "log", "ls", "wait", "watch"],
  ...["lease grant", "lease keep-alive", "lease list", "lease show"],
  ...["alarm", "cluster", "compact", "defrag", "doctor", "leader", "member", "quota", "snapshot", "wal"],
  ...["auth", "cert", "role", "user", "completion", "context", "help", "version"],
  ...["archive", "operation", "playground", "record", "serve"],
  // It finishes a plan, and writes with the note of that plan.
  "resume",
]);

describe("The flag -m", () => {
  it("exists on every command that is not listed as writing no keys", async function () {
    this.timeout(120_000);
    const lacking: string[] = [];
    for (const [name, load] of Object.entries(commands)) {
      if (nonWriting.has(name) || nonWriting.has(name.split(" ")[0]!)) continue;
      const { flags } = (await load()).default as { flags?: Record<string, { parse?: unknown }> };
      if (flags?.["message"]?.parse !== noteFlag.parse) lacking.push(name);
    }
    assert.deepEqual(lacking, []);
  });

  it("is suggested for --note, which only selects changes", async () => {
    const parse = async (name: string) => {
      const { flags } = (await commands[name]!()).default as { flags?: Interfaces.FlagInput };
      return (await Parser.parse(["--note", "OPS-7"], { flags: flags! })).flags;
    };
    const undo = await parse("undo");
    assert.deepEqual([undo["message"], undo["note"]], [undefined, "OPS-7"]);
    await assert.rejects(parse("put"), (error) => /use -m/.test(toErrorReport(error).hint ?? ""));
  });
});
