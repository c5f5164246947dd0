import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { cleanUp, temporaryFolder } from "../../integration/support/cli-process.ts";
import { Program } from "../../support/harness/program.ts";
import { repositoryRoot } from "../../support/harness/programs.ts";
import { suites } from "../../support/runner/suites.ts";

/** Runs the audit against a registry that responds with `status`, and has an advisory for each of `names`. */
async function audit(status: number, ...names: string[]): Promise<Program> {
  const advisory = { title: "a flaw", url: "about:blank", severity: "low", vulnerable_versions: "*" };
  const advisories = Object.fromEntries(names.map((name, id) => [name, [{ id, ...advisory }]]));
  const registry = createServer((request, response) => {
    response.writeHead(request.method === "POST" ? status : 404).end(JSON.stringify(advisories));
  });
  await once(registry.listen(0, "127.0.0.1"), "listening");
  const env = {
    PATH: process.env["PATH"],
    HOME: temporaryFolder(),
    npm_config_registry: `http://127.0.0.1:${(registry.address() as AddressInfo).port}`,
  };
  const program = new Program(suites.audit.command, { cwd: repositoryRoot, env });
  await program.exited;
  registry.close();
  return program;
}

describe("The audit", function () {
  this.timeout(120_000);
  after(cleanUp);

  it("lists an advisory for a test tool, and passes", async () => {
    const { status, output } = await audit(200, "mocha");
    assert.match(output, /mocha \(not shipped\): a flaw/);
    assert.equal(status, 0);
  });

  it("fails for the packages of the program, the console and the image, and for their dependencies", async () => {
    const names = ["express", "qs", "preact", "rocksdb-native", "require-addon"];
    const { status, output } = await audit(200, ...names);
    for (const name of names) assert.ok(output.includes(`${name} (shipped)`), output);
    assert.equal(status, 1);
  });

  it("reports a skip if the registry offers no audit", async () => {
    assert.match((await audit(405)).output, /^skipped: the registry offers no audit/m);
  });

  it("fails if the registry responds with another error", async () => {
    assert.equal((await audit(403)).status, 1);
  });
});
