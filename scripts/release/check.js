// `npm run release:check [-- ARCHIVE]` packs the package, installs it into a project and globally, and uses both
// installations as a user would. It does the same with npm, pnpm and Yarn beside the newest OpenTelemetry. With ARCHIVE,
// it checks that file instead of packing a new one.
//
// Everything is installed into a temporary folder, and nothing is published. The check needs the npm registry.
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { checkFiles, checkLockfiles, checkThirdPartyFiles, checkVersions } from "./contents.js";
import { checkPackageManager, installPackageManagers } from "./package-managers.js";
import { freePort, node, setConfigFile, shell, whileRunning } from "./processes.js";

const repository = fileURLToPath(new URL("../..", import.meta.url));
const { name, version } = JSON.parse(readFileSync(join(repository, "package.json"), "utf8"));
const isWindows = process.platform === "win32";

// The space in the name reveals paths that are not quoted, or that are used as URLs.
const scratch = mkdtempSync(join(tmpdir(), "metastore release-"));
process.once("exit", () => rmSync(scratch, { recursive: true, force: true, maxRetries: 5 }));
setConfigFile(join(scratch, "config.yaml"));

const [givenArchive] = process.argv.slice(2);
const archive = givenArchive ? resolve(givenArchive) : join(scratch, `${name}-${version}.tgz`);
const project = join(scratch, "project");
const prefix = join(scratch, "global");
const localPackage = join(project, "node_modules", name);
const globalPackage = join(prefix, isWindows ? "" : "lib", "node_modules", name);

const programOf = (installed) => join(installed, "bin", "run.js");
const metastore = (installed, ...args) => node([programOf(installed), ...args], scratch);

function installLocally() {
  mkdirSync(project);
  writeFileSync(join(project, "package.json"), '{ "private": true }');
  shell(`npm install --no-audit "${archive}"`, project);
  checkFiles(localPackage);
}

function checkExecutable(path) {
  const output = shell(`"${path}" --version`, scratch);
  assert.ok(output.includes(version), `${path} --version printed ${output}, but the version is ${version}`);
}

/** Writes a key, kills the server, and reads the key after a restart. */
async function checkServer(installed, storage) {
  const url = `http://127.0.0.1:${await freePort()}`;
  const flags = [
    `--storage=${storage}`,
    `--data-dir=${join(mkdtempSync(join(scratch, "member-")), "data")}`,
    `--listen-client-urls=${url}`,
    `--advertise-client-urls=${url}`,
    "--listen-peer-urls=http://127.0.0.1:0",
  ];
  const args = [programOf(installed), "serve", ...flags];
  const server = { args, cwd: scratch, ready: /serving the etcd API on/ };
  const request = (...words) => metastore(installed, ...words, `--endpoints=${url}`, "--timeout=60s");
  await whileRunning({ ...server, signal: "SIGKILL" }, () => request("put", "greeting", "hello"));
  await whileRunning({ ...server, signal: "SIGTERM" }, async () => {
    assert.equal(await request("get", "greeting"), "hello");
  });
}

/** Runs the command that the error of `--storage rocksdb` prints, in an unrelated folder, and uses the engine. */
async function checkRocksDb(installed) {
  const failure = await checkServer(installed, "rocksdb").catch((error) => error);
  assert.ok(failure, "--storage rocksdb started although rocksdb-native has not been installed");
  const [command] = /npm install .*/.exec(failure.message) ?? [];
  assert.ok(command, `the error names no command: ${failure.message}`);
  shell(command, mkdtempSync(join(scratch, "elsewhere-")));
  await checkServer(installed, "rocksdb");
}

/** Uses the client, the testing module and the web console. Adding a user makes the server start its password worker. */
async function checkLibrary(file, load) {
  const script = `(async () => {
    const { connect } = ${load}("${name}");
    const { startCluster } = ${load}("${name}/testing");
    const cluster = await startCluster();
    const client = connect({ endpoints: cluster.endpoints, timeoutMs: 60_000 });
    await client.kv.put("greeting", "hello");
    await client.auth.userAdd("alice", "secret");
    const page = await fetch("http://" + cluster.endpoints[0] + "/ui");
    if (!page.ok) throw new Error(await page.text());
    process.stdout.write((await client.get("greeting")).string());
    await client.close();
    await cluster.close();
  })();`;
  writeFileSync(join(project, file), script);
  assert.equal(await node([file], project), "hello");
}

/** Uses parts of the program that are loaded late. The dashboard is only loaded, as it needs a terminal. */
async function checkLateChunks() {
  await metastore(localPackage, "cert", "init", "n1=127.0.0.1");
  assert.match(readFileSync(join(scratch, "n1.pem"), "utf8"), /BEGIN CERTIFICATE/);
  const script = `const { chunkOf } = require(${JSON.stringify(join(localPackage, "dist", "program.cjs"))});
    chunkOf("./chunk-yoga").compile().then(() => chunkOf("./chunk-render-app"));`;
  await node(["--eval", script], scratch);
}

async function checkPlayground() {
  const args = [programOf(localPackage), "playground", `--port=${await freePort()}`, "--output=json"];
  await whileRunning({ args, cwd: scratch, ready: /"endpoints".*\n/, signal: "SIGTERM" }, async (output) => {
    const { endpoints } = JSON.parse(/.*"endpoints".*/.exec(output)[0]);
    await metastore(localPackage, "put", "greeting", "hello", `--endpoints=${endpoints}`, "--timeout=60s");
  });
}

const steps = {
  "All files state the same version": () => checkVersions(repository, version),
  "The lockfiles name no private registry": () => checkLockfiles(repository),
  ...(!givenArchive && { "npm pack": () => shell(`npm pack --pack-destination "${scratch}"`, repository) }),
  "A local installation has the right files": installLocally,
  "The SBOM and the license texts are complete": () => checkThirdPartyFiles(localPackage),
  "The local executable runs": () => checkExecutable(join(project, "node_modules", ".bin", "metastore")),
  "The memory engine keeps a key across a crash": () => checkServer(localPackage, "memory"),
  "The library works with import": () => checkLibrary("library.mjs", "await import"),
  "The library works with require": () => checkLibrary("library.cjs", "require"),
  "Certificates are created, and the dashboard loads": checkLateChunks,
  "The playground starts three members": checkPlayground,
  "RocksDB works in a local installation after the printed command": () => checkRocksDb(localPackage),
  "The global executable runs": () => {
    shell(`npm install --global --no-audit --prefix "${prefix}" "${archive}"`, scratch);
    checkExecutable(join(prefix, isWindows ? "" : "bin", "metastore"));
  },
  "RocksDB works in a global installation after the printed command": () => checkRocksDb(globalPackage),
  "pnpm and Yarn are installed": () => installPackageManagers(scratch),
  ...Object.fromEntries(
    ["npm", "pnpm", "yarn"].map((manager) => [
      `An application works with ${manager}, the newest OpenTelemetry and RocksDB`,
      () => checkPackageManager(manager, archive, scratch),
    ]),
  ),
};

console.log(
  `Checking ${name} ${version} with Node ${process.version} on ${process.platform} ${process.arch}`,
);
let passed = 0;
for (const [title, step] of Object.entries(steps)) {
  try {
    await step();
  } catch (error) {
    console.error(`FAILED  ${title}\n${error.message}`);
    console.log(`${passed} passed, 1 failed, 0 skipped`);
    process.exit(1);
  }
  console.log(`passed  ${title}`);
  passed++;
}
console.log(`${passed} passed, 0 failed, 0 skipped`);
