import { createRequire } from "node:module";
import { rocksPackage } from "../../src/server/storage/disk/rocks/rocks-database.ts";

/**
 * The reason to skip tests that need the optional RocksDB package, or undefined if it is installed. A package
 * that is installed but cannot be loaded makes the tests fail.
 */
export const rocksSkipReason: string | undefined = isInstalled()
  ? undefined
  : `${rocksPackage.name} is not installed`;

function isInstalled(): boolean {
  try {
    createRequire(import.meta.url).resolve(rocksPackage.name);
    return true;
  } catch {
    return false;
  }
}
