/**
 * Translates the stack trace of the bundled program into positions in the source, so that a bug report names files and
 * lines. The source maps are read only here, when a bug is reported.
 *
 * Node applies no source map to code that is loaded with a code cache. Its `module.SourceMap` would decode the whole map
 * into hundreds of thousands of arrays, which could stall a running member or exceed its memory limit. This module scans
 * the map instead, following ECMA-426, and keeps only the positions that it needs.
 */

import { readFileSync } from "node:fs";
import { dirname, join, relative, sep } from "node:path";
import { fileURLToPath } from "node:url";

/** The location in a frame, such as `/usr/lib/metastore/dist/program.cjs:916:7782`. The file may be a URL. */
const frameLocation = /(?<=^ +at (?:.*? \(|async )?)((?:file:|\/|[A-Za-z]:\\).*\.c?js):(\d+):(\d+)(?=\)?$)/gm;

const base64Digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/** The translations so far, so that an error that repeats is translated once. The program has finitely many positions. */
const translations = new Map<string, string>();

/**
 * Returns a stack trace in which each position in a bundle is replaced by one such as `src/commands/get.ts:12:5`. A frame
 * without a source map stays as it is.
 *
 * @param bundleFolder - The folder of the bundles. Frames of other files, such as an application's, are left alone.
 */
export function withSourcePositions(
  stack: string,
  bundleFolder = dirname(fileURLToPath(import.meta.url)),
): string {
  const missing = [...stack.matchAll(frameLocation)].filter(([location]) => !translations.has(location));
  for (const file of new Set(missing.map(([, each]) => each!))) {
    const frames = missing.filter(([, each]) => each === file);
    try {
      const path = file.startsWith("file:") ? fileURLToPath(file) : file;
      if (!path.startsWith(bundleFolder + sep)) continue;
      const { sources, mappings } = JSON.parse(readFileSync(`${path}.map`, "utf8"));
      const wanted = frames.map(([, , line, column]) => ({
        line: Number(line) - 1,
        column: Number(column) - 1,
      }));
      for (const [index, found] of findOriginals(mappings, wanted).entries()) {
        if (found === undefined) continue;
        const source = relative(dirname(bundleFolder), join(dirname(path), sources[found.sourceIndex]));
        translations.set(
          frames[index]![0],
          `${source.replaceAll(sep, "/")}:${found.line + 1}:${found.column + 1}`,
        );
      }
    } catch {
      // The original error matters more than a missing or unreadable map.
    }
  }
  return stack.replace(frameLocation, (location) => translations.get(location) ?? location);
}

/** A position in a file. Both numbers start at 0. */
interface Position {
  readonly line: number;
  readonly column: number;
}

type Original = Position & { readonly sourceIndex: number };

/** Returns, for each generated position, the origin of the last segment that starts at or before it on its line. */
export function findOriginals(mappings: string, wanted: readonly Position[]): (Original | undefined)[] {
  const originals: (Original | undefined)[] = wanted.map(() => undefined);
  const wantedLines = new Set(wanted.map(({ line }) => line));
  const lastLine = Math.max(...wantedLines);
  let offset = 0;
  /** Reads one number. Each digit has five bits and a continuation bit, and the lowest bit of the number is its sign. */
  const readDelta = (): number => {
    let bits = 0;
    for (let shift = 0, digit = 32; digit >= 32; shift += 5) {
      digit = base64Digits.indexOf(mappings.charAt(offset++));
      bits |= (digit & 31) << shift;
    }
    return bits & 1 ? -(bits >>> 1) : bits >>> 1;
  };
  const isInSegment = (): boolean =>
    offset < mappings.length && mappings[offset] !== "," && mappings[offset] !== ";";
  const generated = { line: 0, column: 0 };
  const original = { sourceIndex: 0, line: 0, column: 0 };
  while (offset < mappings.length && generated.line <= lastLine) {
    if (!isInSegment()) {
      if (mappings[offset++] === ";") Object.assign(generated, { line: generated.line + 1, column: 0 });
      continue;
    }
    generated.column += readDelta();
    // A segment with only a column stands for generated code without a source.
    if (!isInSegment()) continue;
    original.sourceIndex += readDelta();
    original.line += readDelta();
    original.column += readDelta();
    // The optional fifth number selects a name, which a stack trace already has.
    if (isInSegment()) readDelta();
    if (!wantedLines.has(generated.line)) continue;
    for (const [index, { line, column }] of wanted.entries())
      if (line === generated.line && column >= generated.column) originals[index] = { ...original };
  }
  return originals;
}
