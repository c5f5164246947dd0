/** Tests what `metastore-kv/testing` promises about the process that loads it, using the built package. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { checkBuild, repositoryRoot } from "../support/harness/index.ts";

const run = promisify(execFile);
const tools = join(repositoryRoot, "node_modules");
const CLUSTERS = process.env["METASTORE_FULL"] === "1" ? 100 : 20;
/** 20 MiB for 100 clusters. Half of that is allowed for code, which is compiled only once. */
const HEAP_GROWTH_BYTES_MAX = (10 + CLUSTERS / 10) * 1024 * 1024;

describe("metastore-kv/testing in the built package", function () {
  this.timeout(300_000);
  let folder: string;

  before(() => {
    checkBuild();
    folder = mkdtempSync(join(tmpdir(), "metastore-testing-"));
    for (const name of ["node_modules", "tmp"]) mkdirSync(join(folder, name));
    symlinkSync(repositoryRoot, join(folder, "node_modules/metastore-kv"));
  });
  after(() => rmSync(folder, { recursive: true, force: true }));

  /** Runs a script and returns its output. Fails if the script writes to stderr or does not exit by itself. */
  async function node(flags: readonly string[], ...args: string[]): Promise<string> {
    const env = { ...process.env, TMPDIR: join(folder, "tmp") };
    const { stdout, stderr } = await run(process.execPath, [...flags, ...args], {
      cwd: folder,
      env,
      timeout: 240_000,
    });
    assert.equal(stderr, "");
    return stdout;
  }

  it(`leaves no handle, listener, V8 flag, file or output behind after ${CLUSTERS} clusters`, async () => {
    const script = join(repositoryRoot, "test/integration/support/cluster-leaks.cjs");
    const result = JSON.parse(await node(["--expose-gc"], script, String(CLUSTERS)));
    console.log(`      heap growth: ${(result.heapGrowthBytes / 1024 / 1024).toFixed(1)} MiB`);
    assert.deepEqual(result.running, result.before);
    assert.deepEqual(result.after, result.before);
    assert.deepEqual(result.handlesAfter, result.handlesBefore);
    assert.ok(result.heapGrowthBytes < HEAP_GROWTH_BYTES_MAX);
  });

  const use = `
    const cluster = await startCluster();
    const client = cluster.connect();
    await client.auth.userAdd("root", "secret");
    const version = await fetch("http://" + cluster.endpoints[0] + "/version");
    const server = await startServer({ dataDir: "data" });
    const locked = await startServer({ dataDir: "data" }).catch((error) => error);
    console.log(client instanceof MetaStoreClient, version.status, locked instanceof UsageError);
    await Promise.all([cluster.close(), server.close()]);`;

  it("exports clients and errors that are instances of the main entry point's classes when it is imported", async () => {
    const imports = `import { MetaStoreClient, UsageError } from "metastore-kv";
      import { startCluster, startServer } from "metastore-kv/testing";`;
    assert.equal(await node(["--input-type=module", "--eval"], imports + use), "true 200 true\n");
  });

  it("works when it is required in a vm context without import(), as under Jest", async () => {
    writeFileSync(
      join(folder, "in-context.cjs"),
      `const { MetaStoreClient, UsageError } = require("metastore-kv");
      const { startCluster, startServer } = require("metastore-kv/testing");
      (async () => {${use}})();`,
    );
    const loader = join(repositoryRoot, "test/integration/support/run-in-context.cjs");
    assert.equal(await node([], loader, join(folder, "in-context.cjs")), "true 200 true\n");
  });

  it("is not loaded by the client library", async () => {
    const text = `require("metastore-kv"); console.log(Object.keys(require.cache).join())`;
    assert.equal(await node(["--eval"], text), `${join(repositoryRoot, "dist/cjs/index.js")}\n`);
    for (const file of ["dist/index.js", "dist/cjs/index.js"])
      assert.doesNotMatch(
        readFileSync(join(repositoryRoot, file), "utf8"),
        /src\/(server|testing)\/|program\.cjs/,
      );
  });

  it("has a guide whose examples pass the type checker and run", async () => {
    const guide = readFileSync(join(repositoryRoot, "docs/guides/testing.md"), "utf8");
    const examples = [...guide.matchAll(/^```ts\n(.*?)^```$/gms)].map(([, code]) => code as string);
    assert.ok(examples.length > 0);
    const imports = `import assert from "node:assert/strict";
      import { startCluster } from "metastore-kv/testing";\n`;
    for (const [i, code] of examples.entries())
      writeFileSync(join(folder, `${i}.mts`), code.includes("import ") ? code : imports + code);
    writeFileSync(
      join(folder, "required.cts"),
      `${imports}export const cluster = startCluster({ members: 3 });`,
    );
    const flags = ["--strict", "--target", "es2022", "--module", "node16", "--types", "node"];
    const tsc = [join(tools, "typescript-native/bin/tsc"), ...flags, "--typeRoots", join(tools, "@types")];
    await node(tsc, "required.cts", ...examples.map((_, i) => `${i}.mts`)).catch((error) =>
      assert.fail(error.stdout || error),
    );
    for (const i of examples.keys()) await node([], `${i}.mjs`);
  });
});
