/** Loads the bundled program with a V8 code cache, which saves compiling it at every start. */

const { subscribe } = require("node:diagnostics_channel");
const {
  closeSync,
  fstatSync,
  mkdirSync,
  openSync,
  readFileSync,
  renameSync,
  statSync,
  unlinkSync,
  writeFileSync,
} = require("node:fs");
const { dirname, join } = require("node:path");
const { pathToFileURL } = require("node:url");
const vm = require("node:vm");
const { crc32 } = require("node:zlib");

/** A cache ends with a checksum, because V8 does not verify it and crashes on damaged code. */
const CHECKSUM_BYTES = 4;

/** For each kind of process, the name of its second cache, and the diagnostics channel that shows it doing its real work. */
const SECOND_CACHES = {
  command: { name: "client", channel: "net.client.socket" },
  server: { name: "member", channel: "tracing:net.server.listen:asyncEnd" },
};

/**
 * Loads the program like `require(path)`, reusing the code that an earlier process compiled. Each `kind`, such as
 * "server" or "command", has its own cache because they run different functions.
 *
 * A cache holds only the functions that its process ran, and the first command is often `--version` or `help`. The first
 * command that succeeds with a server therefore writes a second cache, which all later commands prefer. So does the
 * first member that has served.
 */
exports.loadProgram = function loadProgram(path, kind) {
  const source = readFileSync(path, "latin1");
  const cachePaths = cachePathsOf(path, source, kind);
  const second = SECOND_CACHES[kind];
  const secondPaths = second === undefined ? [] : cachePathsOf(path, source, second.name);
  const secondData = readFirst(secondPaths);
  const cachedData = secondData ?? readFirst(cachePaths);
  const script = new vm.Script(source, { filename: path, cachedData });
  const module = { exports: {} };
  const importModule = (name) =>
    import(name.startsWith(".") ? pathToFileURL(join(dirname(path), name)) : name);
  script.runInThisContext()(module.exports, require, module, path, dirname(path), importModule);
  let hasWorked = false;
  if (second !== undefined && secondData === undefined) {
    subscribe(second.channel, () => {
      hasWorked = true;
    });
  }
  // Write a cache at exit, when V8 has compiled all the functions that the command used.
  const writeTo = (paths) => paths.some((cachePath) => write(cachePath, script));
  process.once("exit", (code) => {
    if (hasWorked && code === 0) writeTo(secondPaths);
    else if (cachedData === undefined || script.cachedDataRejected)
      writeTo(secondData === undefined ? cachePaths : secondPaths);
  });
  return module.exports;
};

function readFirst(cachePaths) {
  return cachePaths
    .values()
    .map(read)
    .find((found) => found !== undefined);
}

/**
 * Returns the candidate cache files: next to the program, then in the user's cache directory in case the
 * package is not writable.
 */
function cachePathsOf(path, source, kind) {
  // The program starts with a hash of its content (see scripts/program.js).
  const name = `${source.slice(2, 18)}-${kind}-${process.version}-${process.arch}`;
  const { XDG_CACHE_HOME, HOME, LOCALAPPDATA } = process.env;
  // A user in a container may have no home directory.
  const userCacheDirectory = XDG_CACHE_HOME || (HOME ? join(HOME, ".cache") : LOCALAPPDATA);
  return [
    join(dirname(path), "cache", name),
    ...(userCacheDirectory ? [join(userCacheDirectory, "metastore-kv", name)] : []),
  ];
}

/**
 * Reads a cache file. V8 executes its content, so the file must belong to the current user or to the owner of
 * the program.
 */
function read(cachePath) {
  let file;
  try {
    file = openSync(cachePath);
    const { uid } = fstatSync(file);
    if (uid !== process.geteuid?.() && uid !== statSync(__filename).uid) return undefined;
    const bytes = readFileSync(file);
    const data = bytes.subarray(0, -CHECKSUM_BYTES);
    return bytes.readUInt32LE(data.length) === crc32(data) ? data : undefined;
  } catch {
    return undefined;
  } finally {
    if (file !== undefined) closeSync(file);
  }
}

/**
 * Writes a cache file atomically, because other processes may be starting. Returns false if it cannot be
 * written there.
 */
function write(cachePath, script) {
  const tempPath = `${cachePath}.${process.pid}`;
  try {
    createDirectory(dirname(dirname(cachePath)));
    createDirectory(dirname(cachePath));
    // Creating the data is slow, so first find out whether the directory is writable.
    writeFileSync(tempPath, "");
    const data = script.createCachedData();
    const checksum = Buffer.alloc(CHECKSUM_BYTES);
    checksum.writeUInt32LE(crc32(data));
    writeFileSync(tempPath, Buffer.concat([data, checksum]));
    renameSync(tempPath, cachePath);
    return true;
  } catch {
    remove(tempPath);
    return false;
  }
}

/**
 * Creates one directory, but not its parents, so a missing home directory is not created. Node's `recursive`
 * option also loops forever on a file system that rejects mkdir with ENOENT.
 */
function createDirectory(path) {
  try {
    mkdirSync(path, { mode: 0o700 });
  } catch {
    // Either the directory already exists, or writing the cache file into it will fail.
  }
}

/**
 * Removes a partly written cache file. Otherwise every start on a full disk would leave one behind and use up
 * any freed space.
 */
function remove(tempPath) {
  try {
    unlinkSync(tempPath);
  } catch {
    // The file was never created.
  }
}
