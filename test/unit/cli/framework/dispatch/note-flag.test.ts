import assert from "node:assert/strict";
import { noteFlag } from "../../../../../src/cli/framework/flags.ts";
import { commands } from "../../../../../src/program.ts";

/** The commands and topics that never put or delete a key on their own behalf. */
const nonWriting = new Set([
  ...["blame", "diff", "du", "export", "get", "history", "log", "ls", "run", "wait", "watch"],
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
});
