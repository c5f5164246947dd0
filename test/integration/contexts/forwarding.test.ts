/** Tests with real processes that hints, child processes and batches use the cluster that the user selected. */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { startServer } from "../../../src/testing/index.ts";
import { cleanUp, shell, temporaryFolder } from "../support/cli-process.ts";

describe("CLI commands in scripts and pipelines", function () {
  this.timeout(120_000);
  let server: Awaited<ReturnType<typeof startServer>>;
  let env: Record<string, string>;

  before(async () => {
    server = await startServer({ dataDir: join(temporaryFolder(), "data") });
    const config = join(temporaryFolder(), "config.yaml");
    writeFileSync(config, JSON.stringify({ contexts: { b: { endpoints: server.endpoints } } }), {
      mode: 0o600,
    });
    env = { METASTORE_CONFIG: config, METASTORE_ENDPOINTS: "127.0.0.1:1", METASTORE_TIMEOUT: "1m" };
  });
  after(async () => {
    await server?.close();
    cleanUp();
  });

  it("'batch' applies its --context (-C) to the commands that it runs and to the commands that its error hints suggest", async () => {
    const { stderr } = await shell("printf 'put k 1\\nput k 2 --if-absent\\n' | metastore -C b batch", env);
    assert.match(stderr, /Try: +metastore get --context b k\n/);
  });

  it("'batch' adds its --endpoints to the commands that its error hints suggest", async () => {
    const script = `printf 'put e 1\\nput e 2 --if-absent\\n' | metastore batch --endpoints ${server.endpoints[0]}`;
    assert.match((await shell(script, env)).stderr, /Try: +metastore get --endpoints \S+ e\n/);
  });

  for (const [when, scriptOf] of [
    ["no change set is named", (flags: string) => `metastore undo --yes ${flags}`],
    ["--all has no filter", (flags: string) => `metastore undo --all ${flags}`],
    ["it is a line of a batch", (flags: string) => `echo undo --yes | metastore batch ${flags}`],
  ] as const) {
    it(`'undo' keeps the cluster in a hint that it prints before connecting, if ${when}`, async () => {
      const flags = `--endpoints ${server.endpoints[0]}`;
      const { stderr } = await shell(scriptOf(flags), env);
      const suggested = stderr.match(/"metastore [^"]*"/g) ?? assert.fail(stderr);
      for (const command of suggested) assert.ok(command.includes(flags), stderr);
    });
  }

  for (const [source, batchOf, line] of [
    ["the batch's --endpoints", () => `--endpoints ${server.endpoints[0]}`, "doctor"],
    ["the batch's --config and --context", () => `--config ${env["METASTORE_CONFIG"]} -C b`, "doctor"],
    [
      "the batch's --config and the line's --context",
      () => `--config ${env["METASTORE_CONFIG"]}`,
      "doctor -C b",
    ],
  ] as const) {
    it(`'doctor' in a batch suggests commands that reach the cluster of ${source}`, async () => {
      const { METASTORE_CONFIG: _, ...outside } = env;
      const report = String((await shell(`echo ${line} | metastore batch ${batchOf()}`, outside)).stdout);
      const flags = / auth enable(.*)/.exec(report)?.[1] ?? assert.fail(report);
      const { exitCode, stderr } = await shell(`metastore auth status ${flags}`, outside);
      assert.equal(exitCode, 0, stderr);
    });
  }

  it("'batch' adds its --config and its choice of TLS verification to the commands that its error hints suggest", async () => {
    const flags = `--context b --config ${env["METASTORE_CONFIG"]} --no-insecure-skip-tls-verify`;
    const { stderr } = await shell(
      `printf 'put c 1\\nput c 2 --if-absent\\n' | metastore batch ${flags}`,
      env,
    );
    assert.ok(stderr.includes(`metastore get ${flags} c\n`), stderr);
  });

  it("an error names the variables whose credentials were set for other servers", async () => {
    const { stderr } = await shell("METASTORE_USER=u:p metastore get k --endpoints 127.0.0.1:2", env);
    assert.match(stderr, /the credentials in METASTORE_USER were not used/);
  });

  it("'lock' passes its --context to the child process, and removes the METASTORE_ENDPOINTS variable that the context overrides", async () => {
    const script = `metastore -C b lock l -- sh -c 'echo "$METASTORE_CONTEXT,$METASTORE_ENDPOINTS"'`;
    assert.equal(String((await shell(script, env)).stdout), "b,\n");
  });

  it("'import --prune' rejects the output of a 'get' that was truncated by --limit", async () => {
    for (const key of ["p/a", "p/b"]) await server.connect().put(key, "1");
    const script =
      "metastore -C b get p/ --prefix --limit 1 -o jsonl | metastore -C b import - --prefix p/ --prune --yes";
    assert.match((await shell(script, env)).stderr, /only a part of its range/);
  });

  it("'elect' fails if the cluster is unreachable from the start", async () => {
    assert.match((await shell("metastore elect e v -- true", env)).stderr, /cannot reach 127.0.0.1:1/);
  });
});
