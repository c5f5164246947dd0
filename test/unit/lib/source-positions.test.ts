import assert from "node:assert/strict";
import { SourceMap, type SourceMapping } from "node:module";
import { join } from "node:path";
import { buildSync } from "esbuild";
import { findOriginals, withSourcePositions } from "../../../src/lib/source-positions.ts";
import { repositoryRoot } from "../../support/harness/programs.ts";

describe("Source positions", () => {
  it("agree with Node's decoder throughout the source map of a bundle", () => {
    const [map, code] = buildSync({
      entryPoints: [join(repositoryRoot, "src/lib/settings.ts")],
      outfile: "bundle.js",
      bundle: true,
      platform: "node",
      minify: true,
      lineLimit: 400,
      sourcemap: true,
      write: false,
    }).outputFiles.map(({ text }) => text);
    const payload = JSON.parse(map!);
    const reference = new SourceMap(payload);
    const wanted = code!.split("\n").flatMap((_, line) => [50, 150, 250].map((column) => ({ line, column })));
    const expected = wanted.map(({ line, column }) => {
      const entry = reference.findEntry(line, column) as SourceMapping;
      // Node falls back on a segment of an earlier line.
      if (entry.generatedLine !== line) return undefined;
      const sourceIndex = payload.sources.indexOf(entry.originalSource);
      return { sourceIndex, line: entry.originalLine, column: entry.originalColumn };
    });
    assert.ok(expected.filter(Boolean).length > 10);
    assert.deepEqual(findOriginals(payload.mappings, wanted), expected);
  });

  it("leave a frame unchanged if it has no source map or is outside the bundle", () => {
    const stack = "Error: x\n    at f (/none/dist/program.cjs:1:2)\n    at /app/main.js:3:4";
    assert.equal(withSourcePositions(stack, "/none/dist"), stack);
  });
});
