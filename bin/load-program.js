/** Loads the chunks of dist/program.cjs as they are needed. scripts/join-chunks.js writes that file and describes its format. */

const { openSync } = require("node:fs");
const { dirname } = require("node:path");
const { CodeCache, readAt } = require("./code-cache.js");

const FIRST_LINE_BYTES = 28;

/**
 * Returns the exports of src/program.ts. Each `kind` of process, such as "server" or "command", has its own code cache,
 * because they run with different V8 flags.
 */
exports.loadProgram = function loadProgram(path, kind) {
  const file = openSync(path);
  const [hash, indexBytes] = readAt(file, 0, FIRST_LINE_BYTES).toString("latin1", "//".length).split(" ");
  const indexLine = readAt(file, FIRST_LINE_BYTES, Number(indexBytes));
  const index = JSON.parse(indexLine.toString("utf8", "//".length));
  const folder = dirname(path);
  const cache = new CodeCache(folder, hash, kind);
  const loaded = new Map();

  function chunkOf(name) {
    if (loaded.has(name)) return loaded.get(name);
    const [offset, length, linesBefore] = index[name];
    const body = readAt(file, FIRST_LINE_BYTES + indexLine.length + offset, length).toString();
    const source = `(function (exports, __chunk, require, __filename, __dirname) {\n${body}\n})`;
    // With the offset, positions in stack traces are those in the whole file, which its source map describes.
    const script = cache.compile(name, source, { filename: path, lineOffset: linesBefore - 1 });
    const chunkExports = {};
    loaded.set(name, chunkExports);
    script.runInThisContext()(chunkExports, chunkOf, require, path, folder);
    return chunkExports;
  }

  return chunkOf("./chunk-program");
};
