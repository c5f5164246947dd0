#!/usr/bin/env node
// The `metastore` executable. It runs the bundled program with a V8 code cache, because compiling the bundle
// takes longer than most commands.
const { existsSync } = require("node:fs");
const { basename, join } = require("node:path");
const { loadProgram } = require("./code-cache.js");

const root = join(__dirname, "..");
const path = join(root, "dist", "program.cjs");
if (!existsSync(path)) {
  process.stderr.write("Error: metastore is not built yet\nTry:   npm run build\n");
  process.exit(1);
}
// When run through a link named "etcd", act as a drop-in replacement: units and scripts pass etcd's flags
// without a command.
const isEtcd = basename(process.argv[1]) === "etcd";
const given = process.argv.slice(2);
const isProxy = ["gateway", "grpc-proxy"].includes(given[0]);
const words = isEtcd && !isProxy ? ["serve", "--log-format=json", ...given] : given;
const { runProgram } = loadProgram(path, words[0] === "serve" ? "server" : "command");
runProgram(words, { root }).then((code) => process.exit(code));
