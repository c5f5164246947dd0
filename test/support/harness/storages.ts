/** Parses the `--storage` option of the test tools. */

/**
 * Choices of storage engine for a test cluster. With `mixed`, members alternate between the memory and
 * RocksDB engines.
 */
export const storages = ["memory", "rocksdb", "mixed"] as const;
export type Storage = (typeof storages)[number];

/** Parses a value of `--storage`. Throws if the value is unknown. */
export function storageOf(text: string): Storage {
  const storage = storages.find((each) => each === text);
  if (storage === undefined)
    throw new Error(`--storage must be one of ${storages.join(", ")}, got "${text}"`);
  return storage;
}
