/**
 * Keeps V8's compiled code for the chunks of the program, which saves compiling them at every start.
 *
 * A cache file holds the length and the checksum of its index, the index as JSON, and the code of each chunk. A process
 * reads only the code of the chunks that it loads. Everything has a checksum, because V8 crashes on damaged code.
 */

const { subscribe } = require("node:diagnostics_channel");
const {
  closeSync,
  fstatSync,
  mkdirSync,
  openSync,
  readSync,
  renameSync,
  statSync,
  unlinkSync,
  writeFileSync,
} = require("node:fs");
const { dirname, join } = require("node:path");
const { Script } = require("node:vm");
const { crc32 } = require("node:zlib");

const HEADER_BYTES = 8;

/** For each kind of process, the diagnostics channel that shows it doing its real work. */
const WORK_CHANNELS = { command: "net.client.socket", server: "tracing:net.server.listen:asyncEnd" };

/** Returns `length` bytes of an open file. Throws if the file ends before them. */
function readAt(file, position, length) {
  const bytes = Buffer.allocUnsafe(length);
  if (readSync(file, bytes, 0, length, position) < length) throw new Error("the file is truncated");
  return bytes;
}

/**
 * The code cache of one build and one kind of process.
 *
 * V8 compiles only the functions that run, and the first command is often `--version` or `help`. A process therefore
 * saves all its chunks not only if one was missing, but also if it is the first to do real work with one of them. For a
 * command that means to succeed with a server, and for a member to have served.
 */
class CodeCache {
  /** The files to which the cache may be written, in order of preference. */
  #paths;
  /** The open cache file and its index, or undefined if there is no valid one. */
  #stored;
  #scripts = new Map();
  #isIncomplete = false;
  #hasWorked = false;

  constructor(programFolder, buildHash, kind) {
    const name = `${buildHash}-${kind}-${process.version}-${process.arch}`;
    const ofPackage = join(programFolder, "cache", name);
    const ofUser = userCachePaths(name);
    // A user has a cache only if the package's is not writable. It began as a copy of that one, so it holds more.
    this.#stored = ofUser.map(open)[0] ?? open(ofPackage);
    this.#paths = ofUser.includes(this.#stored?.path) ? [...ofUser, ofPackage] : [ofPackage, ...ofUser];
    if (kind in WORK_CHANNELS) {
      subscribe(WORK_CHANNELS[kind], () => {
        this.#hasWorked = true;
      });
    }
    // At exit, V8 has compiled all the functions that the process has used.
    process.once("exit", (code) => this.#saveIfImproved(this.#hasWorked && code === 0));
  }

  /** Returns the script of the chunk `name`. `options` are those of `vm.Script`. */
  compile(name, source, options) {
    const cachedData = this.#read(name);
    const script = new Script(source, { ...options, cachedData });
    // V8 rejects code from a process with other flags. For a later chunk, that only means that the program has changed
    // a flag while it runs, which the next process will do too.
    const isRejected = script.cachedDataRejected && this.#scripts.size === 0;
    if (isRejected) this.#stored = undefined;
    if (isRejected || cachedData === undefined) this.#isIncomplete = true;
    this.#scripts.set(name, script);
    return script;
  }

  /** Returns the stored code of a chunk, or undefined if it is missing or damaged. */
  #read(name) {
    const entry = this.#stored?.index[name];
    if (entry === undefined) return undefined;
    try {
      const data = readAt(this.#stored.file, this.#stored.dataOffset + entry.offset, entry.length);
      return crc32(data) === entry.checksum ? data : undefined;
    } catch {
      return undefined;
    }
  }

  #saveIfImproved(hasWorked) {
    const isFirstWork =
      hasWorked && this.#scripts.keys().some((name) => !this.#stored?.index[name]?.hasWorked);
    if (this.#isIncomplete || isFirstWork)
      this.#paths.some((path) => write(path, () => this.#encode(hasWorked)));
  }

  /** Returns the content of a cache file with the chunks of this process, and the stored code of all others. */
  #encode(hasWorked) {
    const storedIndex = this.#stored?.index ?? {};
    const index = {};
    const parts = [];
    let offset = 0;
    for (const name of new Set([...this.#scripts.keys(), ...Object.keys(storedIndex)])) {
      const script = this.#scripts.get(name);
      const data = script?.createCachedData() ?? this.#read(name);
      if (data === undefined) continue;
      index[name] = {
        offset,
        length: data.length,
        checksum: crc32(data),
        hasWorked: storedIndex[name]?.hasWorked || (hasWorked && script !== undefined),
      };
      parts.push(data);
      offset += data.length;
    }
    const indexText = Buffer.from(JSON.stringify(index));
    const header = Buffer.alloc(HEADER_BYTES);
    header.writeUInt32LE(indexText.length, 0);
    header.writeUInt32LE(crc32(indexText), 4);
    return Buffer.concat([header, indexText, ...parts]);
  }
}

module.exports = { CodeCache, readAt };

/** Returns the file in the user's cache directory, or none, because a user in a container may have no home directory. */
function userCachePaths(name) {
  const { XDG_CACHE_HOME, HOME, LOCALAPPDATA } = process.env;
  const directory = XDG_CACHE_HOME || (HOME ? join(HOME, ".cache") : LOCALAPPDATA);
  return directory ? [join(directory, "metastore-kv", name)] : [];
}

/**
 * Opens a cache file and reads its index. V8 executes its content, so the file must belong to the current user or to the
 * owner of the program.
 */
function open(path) {
  let file;
  try {
    file = openSync(path);
    const { uid, size } = fstatSync(file);
    if (uid === process.geteuid?.() || uid === statSync(__filename).uid) {
      const header = readAt(file, 0, HEADER_BYTES);
      const indexText = readAt(file, HEADER_BYTES, Math.min(header.readUInt32LE(0), size));
      if (crc32(indexText) === header.readUInt32LE(4))
        return { path, file, index: JSON.parse(indexText), dataOffset: HEADER_BYTES + indexText.length };
    }
  } catch {
    // The program runs without a cache that it cannot read.
  }
  if (file !== undefined) closeSync(file);
  return undefined;
}

/**
 * Writes a cache file atomically, because other processes may be starting. Returns false if it cannot be
 * written there.
 */
function write(cachePath, encode) {
  const tempPath = `${cachePath}.${process.pid}`;
  try {
    createDirectory(dirname(dirname(cachePath)));
    createDirectory(dirname(cachePath));
    // Creating the data is slow, so first find out whether the directory is writable.
    writeFileSync(tempPath, "");
    writeFileSync(tempPath, encode());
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
