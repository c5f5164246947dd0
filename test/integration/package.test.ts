import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { checkBuild, repositoryRoot } from "../support/harness/index.ts";
import { startTestServer, type TestServer } from "./support/cli-process.ts";

const run = promisify(execFile);
const tools = join(repositoryRoot, "node_modules");

/** What a user's project gets from npm, used in the ways that projects use packages. */
describe("The package, packed and installed", function () {
  this.timeout(120_000);
  let folder: string;
  let server: TestServer;

  before(async () => {
    checkBuild();
    folder = mkdtempSync(join(tmpdir(), "metastore-package-"));
    writeFileSync(join(folder, "package.json"), '{ "private": true }');
    // Without the build, which `npm test` has run: other tests are using it.
    await run("npm", ["pack", "--ignore-scripts", "--pack-destination", folder], { cwd: repositoryRoot });
    const packed = readdirSync(folder).find((name) => name.endsWith(".tgz")) ?? "";
    await run("npm", ["install", "--no-audit", "--no-fund", packed], { cwd: folder });
    server = await startTestServer();
  });
  after(async () => {
    await server.stop();
    rmSync(folder, { recursive: true, force: true });
  });

  const node = async (file: string, text: string): Promise<string> => {
    writeFileSync(join(folder, file), text);
    // A process that does not end by itself is killed, which rejects.
    const { stdout } = await run(process.execPath, [file, server.endpoint], { cwd: folder, timeout: 20_000 });
    return stdout;
  };
  const use = `
    const client = connect(process.argv[2]);
    await client.kv.put("a", "b");
    console.log((await client.kv.get("a")).string());
    await client.close();
    console.log(process.getActiveResourcesInfo().filter((each) => /TCP|TLS/.test(each)).length);`;

  it("brings nothing else along", () => {
    assert.deepEqual(
      readdirSync(join(folder, "node_modules")).filter((name) => !name.startsWith(".")),
      ["metastore-kv"],
    );
  });

  it("is imported and required, writes, closes, and leaves neither a socket nor a process, twenty times", async () => {
    for (let round = 0; round < 10; round++) {
      assert.equal(await node("a.mjs", `import { connect } from "metastore-kv";${use}`), "b\n0\n");
      const required = `const { connect } = require("metastore-kv");(async () => {${use}})();`;
      assert.equal(await node("b.cjs", required), "b\n0\n");
    }
  });

  it("is required where no module can be, as by jest", async () => {
    writeFileSync(
      join(folder, "f.cjs"),
      `const { connect } = require("metastore-kv");(async () => {${use}})();`,
    );
    const args = ["--no-experimental-require-module", "f.cjs", server.endpoint];
    assert.equal((await run(process.execPath, args, { cwd: folder, timeout: 20_000 })).stdout, "b\n0\n");
  });

  it("has types for both, with and without a bundler, and for those who check the types of libraries", async () => {
    const text = `import { connect, type KeyValue } from "metastore-kv";
      const client = connect("a:1");
      export const found: Promise<KeyValue | undefined> = client.kv.get("a");`;
    for (const file of ["c.mts", "d.cts"]) writeFileSync(join(folder, file), text);
    const common = ["--noEmit", "--strict", "--target", "es2022", "--types", "node"];
    const check = (...flags: string[]) =>
      run(
        process.execPath,
        [join(tools, "typescript-native/bin/tsc"), ...common, "--typeRoots", join(tools, "@types"), ...flags],
        { cwd: folder },
      );
    await check("--module", "node16", "c.mts", "d.cts");
    await check("--module", "esnext", "--moduleResolution", "bundler", "c.mts");
  });

  it("has types that TypeScript before 5.7 reads, where a Buffer takes no argument", () => {
    const dist = join(folder, "node_modules/metastore-kv/dist");
    const types = readdirSync(dist, { recursive: true, encoding: "utf8" }).filter((name) =>
      name.endsWith(".d.ts"),
    );
    assert.ok(types.length > 0);
    const newer = types.filter((name) => readFileSync(join(dist, name), "utf8").includes("Buffer<"));
    assert.deepEqual(newer, []);
  });

  it("can be bundled into a module", async () => {
    writeFileSync(join(folder, "e.mjs"), `import { connect } from "metastore-kv";${use}`);
    const flags = ["e.mjs", "--bundle", "--platform=node", "--format=esm", "--outfile=bundled.mjs"];
    await run(join(tools, ".bin/esbuild"), flags, { cwd: folder });
    const { stdout } = await run(process.execPath, ["bundled.mjs", server.endpoint], {
      cwd: folder,
      timeout: 20_000,
    });
    assert.equal(stdout, "b\n0\n");
  });

  it("runs a server by a file of settings", async () => {
    const urls = ["listen-client-urls", "advertise-client-urls", "listen-peer-urls"];
    const settings = ["data-dir: by-file", ...urls.map((key) => `${key}: http://127.0.0.1:0`)];
    writeFileSync(join(folder, "n1.yaml"), settings.join("\n"));
    const metastore = join(folder, "node_modules/.bin/metastore");
    // It is to serve until it is told to end.
    const { stderr } = await run(metastore, ["serve", "--config-file=n1.yaml"], {
      cwd: folder,
      timeout: 5_000,
    });
    assert.match(stderr, /serving the etcd API on/);
  });

  it("creates certificates with an X.509 library that is not part of the main program file", async () => {
    await run(join(folder, "node_modules/.bin/metastore"), ["cert", "init", "n1=127.0.0.1"], { cwd: folder });
    assert.ok(readdirSync(folder).includes("n1.pem"));
    const dist = join(folder, "node_modules/metastore-kv/dist");
    // Only the X.509 library depends on tsyringe.
    const hasLibrary = (file: string): boolean =>
      readFileSync(join(dist, file), "latin1").includes("tsyringe");
    assert.deepEqual(["x509.js", "program.cjs"].map(hasLibrary), [true, false]);
  });

  it("runs the program, whose engine on disk is installed beside it", async () => {
    const metastore = join(folder, "node_modules/.bin/metastore");
    const { stdout } = await run(metastore, ["get", "a", "--endpoints", server.endpoint], { cwd: folder });
    assert.equal(stdout, "b");
    const ports = ["--listen-client-urls", "--advertise-client-urls", "--listen-peer-urls"];
    const serve = () =>
      run(
        metastore,
        [
          "serve",
          "--storage=rocksdb",
          "--data-dir=data",
          ...ports.map((flag) => `${flag}=http://127.0.0.1:0`),
        ],
        // It is to serve until it is told to end.
        { cwd: folder, timeout: 5_000 },
      );
    await assert.rejects(serve(), /Install it beside MetaStore: npm install rocksdb-native@/);
    symlinkSync(join(tools, "rocksdb-native"), join(folder, "node_modules/rocksdb-native"));
    assert.match((await serve()).stderr, /serving the etcd API on/);
  });
});
