import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { repositoryRoot } from "../support/harness/index.ts";
import { Program } from "../support/harness/program.ts";
import { startTestServer, type TestServer } from "./support/cli-process.ts";
import { packInto } from "./support/packed-package.ts";

const run = promisify(execFile);
const tools = join(repositoryRoot, "node_modules");

const textsBelow = (folder: string, ending: RegExp): { path: string; text: string }[] =>
  readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((name) => ending.test(name))
    .map((name) => ({ path: join(folder, name), text: readFileSync(join(folder, name), "utf8") }));

/** Installs the packed package into an empty project and uses it in the ways that projects use packages. */
describe("installed npm package", function () {
  this.timeout(120_000);
  let folder: string;
  let server: TestServer;

  before(async () => {
    folder = mkdtempSync(join(tmpdir(), "metastore-package-"));
    writeFileSync(join(folder, "package.json"), '{ "private": true }');
    await run("npm", ["install", "--offline", "--no-audit", "--no-fund", await packInto(folder)], {
      cwd: folder,
    });
    server = await startTestServer();
  });
  after(async () => {
    await server.stop();
    rmSync(folder, { recursive: true, force: true });
  });

  const node = async (file: string, text: string): Promise<string> => {
    writeFileSync(join(folder, file), text);
    // A process that does not exit by itself is killed at the timeout, which fails the test.
    const { stdout } = await run(process.execPath, [file, server.endpoint], { cwd: folder, timeout: 20_000 });
    return stdout;
  };
  const use = `
    const client = connect(process.argv[2]);
    await client.kv.put("a", "b");
    console.log((await client.get("a")).string());
    await client.close();
    console.log(process.getActiveResourcesInfo().filter((each) => /TCP|TLS/.test(each)).length);`;

  it("installs no other packages", () => {
    assert.deepEqual(
      readdirSync(join(folder, "node_modules")).filter((name) => !name.startsWith(".")),
      ["metastore-kv"],
    );
  });

  it("contains neither the reports nor the internals", () => {
    const docs = readdirSync(join(folder, "node_modules/metastore-kv/docs"));
    assert.deepEqual(
      docs.filter((name) => name === "reports" || name === "internals"),
      [],
    );
  });

  it("contains the page and the heading of every pointer to the documentation", () => {
    const pointers = textsBelow(join(repositoryRoot, "src"), /\.tsx?$/).flatMap(({ text }) => [
      ...text.matchAll(/docsPointer\("([^"]+)"(?:, "([^"]+)")?\)/g),
    ]);
    assert.ok(pointers.length > 0);
    for (const [call, page = "", heading] of pointers) {
      const text = readFileSync(join(folder, "node_modules/metastore-kv/docs", page), "utf8");
      assert.ok(heading === undefined || text.includes(`# ${heading}\n`), `${call} names no heading`);
    }
  });

  it("prints the absolute path of its own copy of a guide in a message", async () => {
    const metastore = join(folder, "node_modules/.bin/metastore");
    // On a busy host, a warning about the disk changes the exit code.
    const { stdout } = await run(metastore, ["doctor", "--endpoints", server.endpoint], { cwd: "/" }).catch(
      (error) => error,
    );
    const page = join(folder, "node_modules/metastore-kv/docs/operations/deployment.md");
    assert.ok(stdout.includes(`"Add a member" in ${page}`), stdout);
  });

  it("contains every file that its guides link to", () => {
    const docs = join(folder, "node_modules/metastore-kv/docs");
    const targets = ["guides", "operations"]
      .flatMap((name) => textsBelow(join(docs, name), /\.md$/))
      .flatMap(({ path, text }) =>
        [...text.matchAll(/\]\((?!\w+:)([^)#\s]+)/g)].map(([, link = ""]) => join(dirname(path), link)),
      );
    assert.ok(targets.length > 0);
    assert.deepEqual(
      targets.filter((target) => !existsSync(target)),
      [],
    );
  });

  it("works with import and require, and leaves no socket open after close (20 runs)", async () => {
    for (let round = 0; round < 10; round++) {
      assert.equal(await node("a.mjs", `import { connect } from "metastore-kv";${use}`), "b\n0\n");
      const required = `const { connect } = require("metastore-kv");(async () => {${use}})();`;
      assert.equal(await node("b.cjs", required), "b\n0\n");
    }
  });

  it("can be required without require(esm) support, as under Jest", async () => {
    writeFileSync(
      join(folder, "f.cjs"),
      `const { connect } = require("metastore-kv");(async () => {${use}})();`,
    );
    const args = ["--no-experimental-require-module", "f.cjs", server.endpoint];
    assert.equal((await run(process.execPath, args, { cwd: folder, timeout: 20_000 })).stdout, "b\n0\n");
  });

  it("type-checks both entry points in ESM, CommonJS and bundler projects without skipLibCheck or a types option", async () => {
    const text = `import { connect, json, type KeyValue, type MetaStoreClient } from "metastore-kv";
      import { startCluster } from "metastore-kv/testing";
      export const found: Promise<KeyValue | undefined> = connect("a:1").get("a");
      export async function read(): Promise<number | undefined> {
        await using cluster = await startCluster();
        const client: MetaStoreClient = cluster.connect();
        await using lock = await client.lock("a");
        await using limits = await client.mirror("limits/", json(Number));
        limits.on("error", () => {});
        // @ts-expect-error A number is not a valid value. This fails if the types have degraded to any.
        await cluster.connect().put("a", lock.token);
        return limits.get("a");
      }`;
    for (const file of ["c.mts", "d.cts"]) writeFileSync(join(folder, file), text);
    writeFileSync(
      join(folder, "mixed.cts"),
      `import type { MetaStoreClient as Imported } from "metastore-kv" with { "resolution-mode": "import" };
      import { connect } from "metastore-kv";
      export const client: Imported = connect();`,
    );
    const examples = readdirSync(join(repositoryRoot, "examples"))
      .filter((name) => name.endsWith(".ts"))
      .map((name) => join("examples", name));
    for (const path of examples) cpSync(join(repositoryRoot, path), join(folder, path));
    writeFileSync(join(folder, "examples/package.json"), '{ "type": "module" }');
    // Only the examples may see grpc-js. The package's own declarations must not need it.
    mkdirSync(join(folder, "examples/node_modules"));
    symlinkSync(join(tools, "@grpc"), join(folder, "examples/node_modules/@grpc"));
    const common = ["--noEmit", "--strict", "--target", "es2022"];
    const check = (...flags: string[]) =>
      run(
        process.execPath,
        [join(tools, "typescript-native/bin/tsc"), ...common, "--typeRoots", join(tools, "@types"), ...flags],
        { cwd: folder },
      ).catch((error) => assert.fail(error.stdout || error));
    const stricter = ["--exactOptionalPropertyTypes", "--noUncheckedIndexedAccess"];
    await check(
      "--module",
      "node16",
      ...stricter,
      "c.mts",
      "d.cts",
      "mixed.cts",
      "--allowImportingTsExtensions",
      ...examples,
    );
    await check("--module", "esnext", "--moduleResolution", "bundler", "c.mts");
  });

  it("has type declarations that avoid the generic Buffer type, which requires TypeScript 5.7", () => {
    const dist = join(folder, "node_modules/metastore-kv/dist");
    const types = readdirSync(dist, { recursive: true, encoding: "utf8" }).filter((name) =>
      name.endsWith(".d.ts"),
    );
    assert.ok(types.length > 0);
    const newer = types.filter((name) => readFileSync(join(dist, name), "utf8").includes("Buffer<"));
    assert.deepEqual(newer, []);
  });

  it("can be bundled into an ES module", async () => {
    writeFileSync(join(folder, "e.mjs"), `import { connect } from "metastore-kv";${use}`);
    const flags = ["e.mjs", "--bundle", "--platform=node", "--format=esm", "--outfile=bundled.mjs"];
    await run(join(tools, ".bin/esbuild"), flags, { cwd: folder });
    const { stdout } = await run(process.execPath, ["bundled.mjs", server.endpoint], {
      cwd: folder,
      timeout: 20_000,
    });
    assert.equal(stdout, "b\n0\n");
  });

  it("runs a server from a config file", async () => {
    const urls = ["listen-client-urls", "advertise-client-urls", "listen-peer-urls"];
    const settings = ["data-dir: by-file", ...urls.map((key) => `${key}: http://127.0.0.1:0`)];
    writeFileSync(join(folder, "n1.yaml"), settings.join("\n"));
    const metastore = join(folder, "node_modules/.bin/metastore");
    const member = new Program([metastore, "serve", "--config-file=n1.yaml"], { cwd: folder });
    await member.prints("serving the etcd API on", "stderr").finally(() => member.kill());
    assert.ok(readdirSync(folder).includes("by-file"));
  });

  it("creates certificates", async () => {
    await run(join(folder, "node_modules/.bin/metastore"), ["cert", "init", "n1=127.0.0.1"], { cwd: folder });
    assert.ok(readdirSync(folder).includes("n1.pem"));
  });

  it("keeps the table of Kubernetes' messages out of the main file of the console", () => {
    const dist = join(folder, "node_modules/metastore-kv/dist");
    const main = readdirSync(join(dist, "console")).find((name) => /^main-.*\.js$/.test(name));
    const hasTable = (file: string) => readFileSync(join(dist, file), "latin1").includes("core.v1.PodSpec");
    assert.deepEqual(["program.cjs", `console/${main}`].map(hasTable), [true, false]);
  });

  it("runs the CLI, and supports RocksDB once rocksdb-native is installed", async () => {
    const metastore = join(folder, "node_modules/.bin/metastore");
    const { stdout } = await run(metastore, ["get", "a", "--endpoints", server.endpoint], { cwd: folder });
    assert.equal(stdout, "b");
    const ports = ["--listen-client-urls", "--advertise-client-urls", "--listen-peer-urls"];
    const words = [
      "serve",
      "--storage=rocksdb",
      "--data-dir=data",
      ...ports.map((flag) => `${flag}=http://127.0.0.1:0`),
    ];
    await assert.rejects(
      run(metastore, words, { cwd: folder }),
      /next to MetaStore: npm install --prefix .*metastore-package-\S+ rocksdb-native@/,
    );
    symlinkSync(join(tools, "rocksdb-native"), join(folder, "node_modules/rocksdb-native"));
    const member = new Program([metastore, ...words], { cwd: folder });
    await member.prints("serving the etcd API on", "stderr").finally(() => member.kill());
  });
});
