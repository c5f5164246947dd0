import assert from "node:assert/strict";
import { chownSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { skipIf } from "../../support/harness/skip.ts";
import { buildCli } from "../support/cli-build.ts";
import { metastore, startTestServer, temporaryFolder } from "../support/cli-process.ts";

/** What bin/code-cache.js keeps: where, and when it was written. */
function kept(folder: string): Map<string, number> {
  return new Map(readdirSync(folder).map((name) => [name, statSync(join(folder, name)).mtimeMs]));
}

describe("What V8 has compiled", () => {
  let folder: string;
  beforeEach(async () => {
    folder = join(await buildCli(), "dist", "cache");
    rmSync(folder, { recursive: true, force: true });
  });
  afterEach(() => rmSync(folder, { recursive: true, force: true }));

  const runs = async (env: Record<string, string> = {}): Promise<void> => {
    const { exitCode, stderr } = await metastore(["help", "exit-codes"], { env });
    assert.equal(exitCode, 0, stderr);
  };

  it("is used by the next command, and by the next server", async () => {
    const run = async (): Promise<void> => {
      await runs();
      await (await startTestServer()).stop();
    };
    await run();
    const first = kept(folder);
    assert.equal(first.size, 2);
    await run();
    assert.deepEqual(kept(folder), first, "what V8 refuses is written anew");
  });

  it("is made anew where it is damaged", async () => {
    await runs();
    const [name = ""] = readdirSync(folder);
    const whole = readFileSync(join(folder, name));
    writeFileSync(join(folder, name), whole.subarray(0, 1000));
    await runs();
    assert.ok(statSync(join(folder, name)).size > 1000);
  });

  it("leaves no draft where it cannot be kept, as on a full disk", async () => {
    await runs();
    const [name = ""] = readdirSync(folder);
    rmSync(join(folder, name));
    mkdirSync(join(folder, name, "in the way"), { recursive: true });
    await runs({ XDG_CACHE_HOME: temporaryFolder() });
    assert.deepEqual(readdirSync(folder), [name]);
  });

  it("is with the user's own caches where the package cannot be written", async () => {
    writeFileSync(folder, "");
    const own = temporaryFolder();
    await runs({ XDG_CACHE_HOME: own });
    assert.equal(kept(join(own, "metastore-kv")).size, 1);
  });

  it("is kept nowhere where there is no home, nor can be one, and the command ends", async function () {
    skipIf(this, process.platform !== "linux" && "requires Linux");
    writeFileSync(folder, "");
    await runs({ XDG_CACHE_HOME: "/proc/none" });
    await runs({ XDG_CACHE_HOME: "", HOME: "/proc/none" });
  });

  it("is not taken from a file that somebody else has written", async function () {
    skipIf(this, process.geteuid?.() !== 0 && "requires root");
    await runs();
    const [name = ""] = readdirSync(folder);
    chownSync(join(folder, name), 12345, 12345);
    const first = kept(folder);
    await runs();
    assert.notDeepEqual(kept(folder), first);
  });
});
