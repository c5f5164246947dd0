import assert from "node:assert/strict";
import { connectionFlags, outputFlags } from "../../../src/cli/framework/flags.ts";
import { commands } from "../../../src/program.ts";
import { cleanUp, metastore } from "../support/cli-process.ts";

async function helpOf(...args: string[]): Promise<string> {
  const { stdout, exitCode } = await metastore(args, { env: { OCLIF_COLUMNS: "80" } });
  assert.equal(exitCode, 0);
  return stdout.toString();
}

/** Returns the names of the flags that a part of the help lists. */
const flagsIn = (text: string): string[] =>
  [...text.matchAll(/^ {2}(?:-\w, | {4})?--(?:\[no-\])?([\w-]+)(?:=\S+)? {2}/gm)].map(([, name]) => name!);

/** One of the 24 lines is left for the prompt. */
function assertFitsScreen(help: string): void {
  const rows = help.trimEnd().match(/^$|.{1,80}/gm)!;
  assert.ok(rows.length <= 23, help);
}

describe("The help in a terminal with 80 columns", function () {
  this.timeout(120_000);
  after(cleanUp);

  it("has the examples and the main flags of undo on the first screen", async () => {
    const lines = (await helpOf("undo", "--help")).split("\n");
    const screen = lines.slice(0, 24).join("\n");
    assert.match(screen, /^ {2}\$ metastore undo$/m);
    assert.deepEqual(flagsIn(screen).sort(), [
      "all",
      "auth",
      "by",
      "deleted",
      "dry-run",
      "match",
      "overwrite",
      "since",
      "yes",
    ]);
    assert.deepEqual(
      lines.filter((line) => line.length > 80),
      [],
    );
  });

  it("fits one screen, with examples and every command, if there are no arguments", async () => {
    const help = await helpOf();
    assertFitsScreen(help);
    assert.match(help, /^ {2}\$ metastore undo$/m);
    const words = new Set(help.split(/\s+/));
    assert.deepEqual(
      Object.keys(commands).filter((name) => !words.has(name.split(" ")[0]!)),
      [],
    );
  });

  it("fits one screen, with an example, for -h of every command", async () => {
    // "help -h" lists the commands, as -h alone does.
    const names = Object.keys(commands).filter((name) => name !== "help");
    const stdin = names.map((name) => `${name} -h\n`).join("");
    const { stdout } = await metastore(["batch"], { stdin, env: { OCLIF_COLUMNS: "80" } });
    const helps = stdout.toString().split(/(?<=details\sand\sall\sflags\.\n)/);
    assert.equal(helps.length, names.length);
    for (const [index, help] of helps.entries()) {
      assertFitsScreen(help);
      assert.ok(help.includes(`metastore ${names[index]}`) && help.includes("$ "), help);
    }
  });

  it("answers git's --author with --by", async () => {
    for (const command of ["log", "undo"])
      assert.match((await metastore([command, "--author", "deploy"])).stderr, /^Try: +--by$/m);
  });

  it("lists the flags for Kubernetes under their own heading", async () => {
    const shared = ["controllers-stopped", "old-encryption-key", "pause-controllers"];
    const expected = { rollback: shared, undo: [...shared, "earlier-encrypted", "kubernetes-namespace"] };
    for (const [command, names] of Object.entries(expected)) {
      const [, section = ""] = (await helpOf(command, "--help")).split("\nKUBERNETES FLAGS\n");
      assert.deepEqual(flagsIn(section).sort(), names.toSorted());
    }
  });

  it("points from a command to the help that lists all global flags", async () => {
    const help = await helpOf("get", "--help");
    const globalFlags = Object.keys({ ...outputFlags, ...connectionFlags });
    assert.deepEqual(
      flagsIn(help).filter((name) => globalFlags.includes(name)),
      [],
    );
    assert.match(help, /^Run "metastore help" for the global flags, such as --endpoints and --json\.$/m);
    assert.deepEqual(flagsIn(await helpOf("help")).sort(), globalFlags.sort());
  });
});
