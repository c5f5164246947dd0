import assert from "node:assert/strict";
import { connectionFlags, outputFlags } from "../../../src/cli/framework/flags.ts";
import { cleanUp, metastore } from "../support/cli-process.ts";

async function helpOf(...args: string[]): Promise<string> {
  const { stdout, exitCode } = await metastore(args, { env: { OCLIF_COLUMNS: "80" } });
  assert.equal(exitCode, 0);
  return stdout.toString();
}

/** Returns the names of the flags that a part of the help lists. */
const flagsIn = (text: string): string[] =>
  [...text.matchAll(/^ {2}(?:-\w, | {4})?--(?:\[no-\])?([\w-]+)(?:=\S+)? {2}/gm)].map(([, name]) => name!);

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
