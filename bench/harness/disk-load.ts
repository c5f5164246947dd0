/**
 * Test data, write load and output helpers shared by the standalone benchmarks (large store, disk space,
 * soak, watchers).
 */

import { createPrng } from "../../src/lib/prng.ts";
import type { RawClient } from "../../test/support/harness/index.ts";

/** Keys per transaction: etcd's default limit on the operations in a transaction. */
const KEYS_PER_TXN = 128;
const LOADERS = 16;
/** Raises the storage quota so far that no benchmark reaches it. */
export const QUOTA_FLAGS = ["--quota-backend-bytes", String(64 * 1024 ** 3)] as const;
export const KEY_PREFIX = "large/";

export const prng = createPrng(1);
const VALUES = Array.from({ length: 1_024 }, () =>
  Array.from({ length: 256 }, () => String.fromCharCode(33 + prng.below(94))).join(""),
);

/** Returns a random 256-byte value that compresses poorly. */
export const randomValue = (): string => VALUES[prng.below(VALUES.length)]!;
/** Returns the 24-byte key with the given index. */
export const keyOf = (index: number): string => `${KEY_PREFIX}${String(index).padStart(18, "0")}`;

/**
 * Writes every key once and returns the elapsed time in seconds. `onProgress` receives the number of keys
 * submitted so far.
 */
export async function loadKeys(
  client: RawClient,
  keys: number,
  onProgress: (submitted: number) => void = () => {},
): Promise<number> {
  const beganMs = performance.now();
  let next = 0;
  const loader = async (): Promise<void> => {
    while (next < keys) {
      const first = next;
      next = Math.min(keys, next + KEYS_PER_TXN);
      onProgress(next);
      const pairs: [string, string][] = [];
      for (let index = first; index < next; index++) pairs.push([keyOf(index), randomValue()]);
      await client.putAll(pairs);
    }
  };
  await Promise.all(Array.from({ length: LOADERS }, loader));
  return (performance.now() - beganMs) / 1_000;
}

/**
 * Writes random keys at a fixed rate, regardless of latency, until `isOver` returns true. Resolves when all
 * puts have completed.
 */
export async function writeAtFixedRate(
  client: RawClient,
  options: { readonly keys: number; readonly perSecond: number; readonly isOver: () => boolean },
  onCompleted: (tookMs: number, error?: unknown) => void,
): Promise<void> {
  const writing = new Set<Promise<void>>();
  const put = async (): Promise<void> => {
    const beganMs = performance.now();
    const error = await client.put(keyOf(prng.below(options.keys)), randomValue()).then(
      () => undefined,
      (reason: unknown) => reason,
    );
    onCompleted(performance.now() - beganMs, error);
  };
  const beganMs = performance.now();
  for (let tick = 1; !options.isOver(); tick++) {
    for (let i = 0; i < options.perSecond / 100; i++) {
      const write = put();
      writing.add(write);
      void write.finally(() => writing.delete(write));
    }
    await new Promise((resolve) => setTimeout(resolve, Math.max(0, beganMs + tick * 10 - performance.now())));
  }
  await Promise.all(writing);
}

export function printResult(label: string, value: string): void {
  console.log(`${label.padEnd(38)} ${value}`);
}

export function mebibytes(bytes: number): string {
  return `${(bytes / 1024 ** 2).toFixed(0)} MiB`;
}
