#!/usr/bin/env node
// The `metastore` executable. It runs the bundled program with a V8 code cache, because compiling the bundle
// takes longer than most commands.

// Without a listener, SIGUSR1 opens Node's debugger to every local user. Log rotation scripts often send it.
process.on("SIGUSR1", () => {});

const { existsSync, writeFileSync } = require("node:fs");
const { basename, join } = require("node:path");
const { loadProgram } = require("./code-cache.js");

const root = join(__dirname, "..");
const path = join(root, "dist", "program.cjs");
if (!existsSync(path)) {
  process.stderr.write("Error: metastore is not built yet\nTry:   npm run build\n");
  process.exit(1);
}
// Dependencies look up the home directory as they load, which throws for a user id without a passwd entry.
if (process.env.HOME === undefined) {
  try {
    require("node:os").homedir();
  } catch {
    process.env.HOME = "/";
  }
}
// When run through a link named "etcd", act as a drop-in replacement: units and scripts pass etcd's flags
// without a command.
const isEtcd = basename(process.argv[1]) === "etcd";
const given = process.argv.slice(2);
const isProxy = ["gateway", "grpc-proxy"].includes(given[0]);
const format = process.env.ETCD_LOG_FORMAT ? [] : ["--log-format=json"];
const words = isEtcd && !isProxy ? ["serve", ...format, ...given] : given;
// Scripts find etcd's process by its name or by the start of its command line (pgrep, pidof, ps).
if (isEtcd) {
  process.title = ["etcd", ...given].join(" ");
  try {
    // On Linux, the title also replaces the process name, which must not include the arguments.
    writeFileSync("/proc/self/comm", "etcd", { flag: "r+" });
  } catch {
    // Other systems have no such file.
  }
}
const { runProgram } = loadProgram(path, words[0] === "serve" ? "server" : "command");
runProgram(words, { root, workerPath: join(__dirname, "worker.js") }).then((code) => process.exit(code));
