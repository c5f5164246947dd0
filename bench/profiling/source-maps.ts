import { existsSync, readFileSync } from "node:fs";
import { SourceMap, type SourceMapPayload } from "node:module";
import { dirname, relative, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { repositoryRoot } from "../../test/support/harness/index.ts";

/**
 * The source location of a function. `file` is a repository path, "node:NAME", or empty for a V8 built-in.
 * `line` is 1-based.
 */
export interface SourceLocation {
  readonly file: string;
  readonly line: number;
}

/** Maps locations in dist/ back to src/, using the source maps of the build. */
export class SourceLocator {
  readonly #maps = new Map<string, SourceMap | undefined>();

  /** Returns the source location. `line` and `column` are 0-based, as in V8's profiles. */
  find(url: string, line: number, column: number): SourceLocation {
    if (!url.startsWith("file:")) return { file: url, line: line + 1 };
    const path = fileURLToPath(url);
    const found = this.#mapOf(path)?.findEntry(line, column);
    if (found !== undefined && "originalSource" in found && found.originalSource !== undefined) {
      const source = resolve(dirname(path), found.originalSource);
      return { file: relative(repositoryRoot, source), line: found.originalLine + 1 };
    }
    return { file: relative(repositoryRoot, path), line: line + 1 };
  }

  #mapOf(path: string): SourceMap | undefined {
    if (!this.#maps.has(path)) {
      const file = `${path}.map`;
      const map = existsSync(file)
        ? new SourceMap(JSON.parse(readFileSync(file, "utf8")) as SourceMapPayload)
        : undefined;
      this.#maps.set(path, map);
    }
    return this.#maps.get(path);
  }
}
