/**
 * Loads the packages that only one feature needs. package.json accepts any version of them, so that MetaStore never
 * restricts an application's choice. Their versions are therefore checked here, when the feature is enabled.
 */

import { existsSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";

export interface OptionalPackage {
  readonly name: string;
  /** The version that the tests use, which is also the oldest that is accepted. */
  readonly version: string;
  /** True if later major versions are accepted too. */
  readonly isAnyMajorAccepted?: boolean;
}

/** Imports an optional package. Throws if it cannot be loaded, or if its version is not accepted. */
export async function importOptional<T>({ name, version, isAnyMajorAccepted }: OptionalPackage): Promise<T> {
  const module: T = await import(name);
  const installed = installedVersionOf(name);
  if (installed === undefined) return module;
  const major = Number.parseInt(version, 10);
  const isTooOld = installed.localeCompare(version, "en", { numeric: true }) < 0;
  const isTooNew = !isAnyMajorAccepted && Number.parseInt(installed, 10) > major;
  if (!isTooOld && !isTooNew) return module;
  const later = isAnyMajorAccepted ? "later" : `a later ${major}.x`;
  throw new Error(`version ${installed} is installed, but MetaStore needs ${version} or ${later}`);
}

/** Returns the version of a package, or undefined if it has no package.json. Many packages do not export that file. */
function installedVersionOf(name: string): string | undefined {
  const entryPoint = createRequire(import.meta.url).resolve(name);
  for (let folder = dirname(entryPoint); folder !== dirname(folder); folder = dirname(folder)) {
    const path = join(folder, "package.json");
    const manifest = existsSync(path) ? JSON.parse(readFileSync(path, "utf8")) : {};
    if (manifest.name === name) return manifest.version;
  }
  return undefined;
}
