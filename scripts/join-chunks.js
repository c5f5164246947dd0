// Writes the chunks of the program into one file. A process keeps that file open and reads each chunk when it needs it
// (bin/load-program.js), so it still finds its own chunks after the package has been upgraded or removed.
//
// The first line is a comment with the build's hash and the length of the second line. The second is a comment with the
// index of the chunks. The file is also an ordinary CommonJS module, which metastore-kv/testing requires.
import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { basename } from "node:path";
import { decode, encode } from "@jridgewell/sourcemap-codec";

const INDEX_LINES = 2;

const opening = `exports.chunkOf = __chunk;
const loaded = new Map();
function __chunk(name) {
  if (!loaded.has(name)) chunks[name](loaded.set(name, {}).get(name));
  return loaded.get(name);
}
const chunks = {
`;

const lineCountOf = (text) => text.split("\n").length - 1;

/** Writes `chunks`, which come from Rolldown, to the file `path`, and their source maps to `path`.map. */
export function joinChunks(chunks, path) {
  const parts = [];
  /** For each chunk, its offset after the index, its length in bytes, and the number of lines before it. */
  const index = {};
  const sources = [];
  const mappings = [];
  let offset = 0;
  let line = INDEX_LINES;
  const append = (text) => {
    parts.push(text);
    offset += Buffer.byteLength(text);
    line += lineCountOf(text);
  };
  append(opening);
  for (const { fileName, code, map } of chunks.toSorted((a, b) => (a.fileName < b.fileName ? -1 : 1))) {
    const name = `./${fileName}`;
    // The new name is as long as the old one, so the source map stays valid.
    const body = withConstantExports(code).replace(/\brequire(?=\(["`]\.\/chunk-)/g, "__chunk");
    append(`"${name}"(exports) {\n`);
    index[name] = [offset, Buffer.byteLength(body), line];
    while (mappings.length < line) mappings.push([]);
    for (const segments of decode(map?.mappings ?? "")) mappings.push(renumbered(segments, sources.length));
    sources.push(...(map?.sources ?? []));
    append(`${body}\n},\n`);
  }
  append(`};\n//# sourceMappingURL=${basename(path)}.map\n`);
  const text = parts.join("");
  const hash = createHash("sha256").update(text).digest("hex").slice(0, 16);
  const indexLine = `//${JSON.stringify(index)}\n`;
  const indexBytes = String(Buffer.byteLength(indexLine)).padStart(8, "0");
  writeFileSync(path, `//${hash} ${indexBytes}\n${indexLine}${text}`);
  writeFileSync(
    `${path}.map`,
    JSON.stringify({ version: 3, sources, names: [], mappings: encode(mappings) }),
  );
}

/**
 * Replaces the getters through which a chunk exports its constants, functions and classes by plain properties. V8 keeps an
 * object with getters as a dictionary, and then inlines no call from one chunk to another. Rolldown writes the getters at
 * the end of a chunk, where every value is initialized and the source map has nothing more to describe.
 */
function withConstantExports(code) {
  const getter =
    /Object\.defineProperty\(exports,["`]([\w$]+)["`],\{enumerable:true,get:function\(\)\{return ([\w$]+)\}\}\)/g;
  const namesAfter = (pattern) => new Set(code.matchAll(pattern).map(([, name]) => name));
  // Rolldown declares classes and the wrappers of CommonJS modules with `var`.
  const constants = namesAfter(/\b(?:const |function[ *]|var (?=require_|[\w$]+=class\b))([\w$]+)/g);
  const variables = namesAfter(/\b(?:let |var (?!require_|[\w$]+=class\b))([\w$]+)/g);
  return code.replace(getter, (text, exported, local) =>
    constants.has(local) && !variables.has(local) ? `exports.${exported}=${local}` : text,
  );
}

/** Returns the segments of a line for a map that has `sourceCount` other sources first. No name is mangled, so names are dropped. */
function renumbered(segments, sourceCount) {
  return segments.map(([column, source, line, sourceColumn]) =>
    source === undefined ? [column] : [column, source + sourceCount, line, sourceColumn],
  );
}
