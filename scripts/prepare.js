// Makes a checkout ready to run: installs the dependencies if they are missing, and builds if the sources have changed.
//
// `npm start`, `npm test`, `npm pack` and `npm run bench` run this first, so it may import only Node's own modules. `npm ci` runs it
// as the `dependencies` script, which applies only to the root project. Package managers would treat a `prepare` script as an install
// script of the packed package. An up-to-date build is left alone, because a server may be running from it.
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { withBuildLock } from "./build-lock.js";
import { isBuildCurrent } from "./build-stamp.cjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const readJson = (...path) => JSON.parse(readFileSync(join(root, ...path), "utf8"));

/** Returns true if every direct dependency is installed at the version in the lockfile. */
function areDependenciesInstalled() {
  const { packages } = readJson("package-lock.json");
  return Object.keys(readJson("package.json").devDependencies).every((name) => {
    const folder = `node_modules/${name}`;
    if (!existsSync(join(root, folder, "package.json"))) return false;
    return readJson(folder, "package.json").version === packages[folder]?.version;
  });
}

/** Runs a command with its output on stderr, because scripts read the stdout of `npm pack`. */
function run(description, program, args) {
  console.error(`${description}...`);
  try {
    // On Windows, npm is a batch file that only a shell can start.
    const shell = program === "npm" && process.platform === "win32";
    execFileSync(program, args, { cwd: root, stdio: ["ignore", 2, 2], shell });
  } catch (error) {
    console.error(`${description} failed: ${error.message}`);
    process.exit(1);
  }
}

if (!areDependenciesInstalled() || !isBuildCurrent(root)) {
  // While another process installs, the packages can seem complete before they are.
  await withBuildLock(root, () => {
    // Without --ignore-scripts, npm would run this script again.
    if (!areDependenciesInstalled())
      run("Installing dependencies", "npm", ["ci", "--include=dev", "--ignore-scripts"]);
  });
}
if (!isBuildCurrent(root)) run("Building MetaStore", process.execPath, ["scripts/build.js", "--if-stale"]);
