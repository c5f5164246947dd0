/**
 * Composes the part of a message that points to the documentation. The guides are part of the package, so the
 * pointer is an absolute path, which the reader can open from any working directory and without a network.
 */

import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

/**
 * Returns the text `"HEADING" in PATH`, or only the path if there is no heading.
 * Pass string literals, because test/integration/package.test.ts reads them from the source to check them.
 *
 * @param page - The page's path below docs/.
 */
export function docsPointer(page: string, heading?: string): string {
  const place = locate(join("docs", page));
  return heading === undefined ? place : `"${heading}" in ${place}`;
}

/** Searches the folders above this module, whose depth in the package differs between the bundles. */
function locate(path: string): string {
  let folder = fileURLToPath(import.meta.url);
  while (folder !== dirname(folder)) {
    folder = dirname(folder);
    if (existsSync(join(folder, path))) return join(folder, path);
  }
  // An application has bundled MetaStore without its guides.
  return `${path} of the npm package metastore-kv`;
}
