/** Locates the modules that another process runs. The build writes each of them to a file of its own in dist/. */

import { basename } from "node:path/posix";

/**
 * Returns the URL of such a module, in src/ or in dist/, whichever this process runs from.
 * @param path - The module's path below src/, without the extension. scripts/program.js must list it.
 */
export function standaloneUrl(path: string): URL {
  const isSource = import.meta.url.endsWith(".ts");
  return new URL(isSource ? `../${path}.ts` : `${basename(path)}.cjs`, import.meta.url);
}
