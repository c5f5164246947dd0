// The part of the release check that adds the package to an application with the newest OpenTelemetry, once for each package
// manager. pnpm and Yarn's Plug'n'Play let a package import only what its package.json declares.
import assert from "node:assert/strict";
import { copyFileSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { prependToPath, shell } from "./processes.js";

const openTelemetry = ["api", "resources", "sdk-trace", "exporter-trace-otlp-grpc"]
  .map((name) => `@opentelemetry/${name}@latest`)
  .join(" ");

/** The commands that add a dependency and that run Node, and the files that a new project has besides package.json. */
const managers = {
  npm: { add: "npm install --no-audit --engine-strict=false", node: "node", files: () => ({}) },
  pnpm: {
    add: "pnpm add",
    node: "node",
    // OpenTelemetry's exporter depends on protobufjs, and pnpm fails unless its install script is allowed or denied.
    files: (registry) => ({
      ".npmrc": `registry=${registry}\n`,
      "pnpm-workspace.yaml": "allowBuilds:\n  protobufjs: false\n",
    }),
  },
  yarn: {
    add: "yarn add",
    node: "yarn node",
    files: (registry) => ({
      ".yarnrc.yml": `npmRegistryServer: "${registry}"\nenableTelemetry: false\nenableGlobalCache: false\nenableMirror: false\n`,
      "yarn.lock": "",
    }),
  },
};

/** Installs pnpm and Yarn into a folder in `scratch`, and puts them on the PATH. */
export function installPackageManagers(scratch) {
  const tools = join(scratch, "tools");
  mkdirSync(tools);
  writeFileSync(join(tools, "package.json"), '{ "private": true }');
  shell("npm install --no-audit pnpm@12 @yarnpkg/cli-dist@4", tools);
  prependToPath(join(tools, "node_modules", ".bin"));
}

/** Runs application.js in a new project of a package manager. RocksDB is added with the command that the server prints. */
export function checkPackageManager(manager, archive, scratch) {
  const { add, node, files } = managers[manager];
  const project = join(scratch, manager);
  mkdirSync(project);
  const registry = shell("npm config get registry", scratch).trim();
  const texts = { "package.json": '{ "private": true, "type": "module" }', ...files(registry) };
  for (const [name, text] of Object.entries(texts)) writeFileSync(join(project, name), text);
  for (const name of ["application.js", "processes.js"])
    copyFileSync(new URL(name, import.meta.url), join(project, name));
  copyFileSync(archive, join(project, "package.tgz"));

  shell(`${add} ${openTelemetry}`, project);
  shell(`${add} metastore-kv@file:./package.tgz`, project);
  const run = () => shell(`${node} application.js`, project);
  let command;
  assert.throws(run, ({ stderr }) => {
    [command] = new RegExp(`\\b${manager} (install|add) .*rocksdb-native@\\S+`).exec(stderr) ?? [];
    assert.ok(command, `the error names no command of ${manager}: ${stderr}`);
    return true;
  });
  shell(command, project);
  run();
}
