#!/usr/bin/env node
// The `metastore` executable. It runs the bundled program with a V8 code cache, because compiling
// it takes longer than most commands.

// An older Node must be able to parse this file, so that it reaches this check.
const nodeMajorMin = Number(require("../package.json").engines.node.replace(">=", ""));
if (Number.parseInt(process.versions.node, 10) < nodeMajorMin) {
  console.error(`metastore needs Node ${nodeMajorMin} or later, but this is Node ${process.versions.node}`);
  process.exit(1);
}

// Without a listener, SIGUSR1 opens Node's debugger to every local user. Log rotation scripts often send it.
process.on("SIGUSR1", () => {});

const { existsSync, writeFileSync } = require("node:fs");
const { basename, join } = require("node:path");
const { loadProgram } = require("./load-program.js");

const root = join(__dirname, "..");
const path = join(root, "dist", "program.cjs");
// Only a clone has the build scripts. There, `npx metastore` first builds a missing or stale program, as `npm start` does.
const stampModule = join(root, "scripts", "build-stamp.cjs");
if (existsSync(stampModule) && !require(stampModule).isBuildCurrent(root)) {
  const prepare = join(root, "scripts", "prepare.js");
  const { status } = require("node:child_process").spawnSync(process.execPath, [prepare], {
    stdio: ["ignore", 2, 2],
  });
  if (status !== 0) process.exit(1);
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
// The CLI explains that these two commands need etcd's own program.
const isProxy = ["gateway", "grpc-proxy"].includes(given[0]);
const format = process.env.ETCD_LOG_FORMAT ? [] : ["--log-format=json"];
const words = isEtcd && !isProxy ? ["serve", ...format, ...given] : given;
// Scripts find etcd's process by its name or by the start of its command line (pgrep, pidof, ps).
if (isEtcd) {
  // The member then keeps etcd's defaults where MetaStore's own differ, such as for the change log.
  process.env.METASTORE_AS_ETCD = "1";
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
