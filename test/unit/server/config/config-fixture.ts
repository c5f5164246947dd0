import { UsageError } from "../../../../src/lib/errors.ts";
import { type Config, loadConfig } from "../../../../src/server/config/config.ts";

export interface GivenConfig {
  readonly flags?: Record<string, string | number | boolean | undefined>;
  readonly env?: Record<string, string>;
  /** File contents by path. */
  readonly files?: Record<string, string>;
  readonly isTerminal?: boolean;
  readonly hasChangeLog?: () => boolean;
}

export function load({ flags = {}, env = {}, files = {}, ...others }: GivenConfig = {}): Config {
  return loadConfig({
    // Use fixed memory that fits every quota in these tests, so that they do not depend on the host.
    memory: { totalBytes: 2 ** 37, heapBytes: 2 ** 36 },
    flags,
    env,
    ...others,
    readFile(path) {
      const text = files[path];
      if (text === undefined) throw new Error(`ENOENT: no such file, open '${path}'`);
      return text;
    },
  });
}

/** Returns a predicate that accepts a UsageError with a matching message and a non-empty hint. */
export function usageError(message: RegExp): (error: unknown) => boolean {
  return (error) => error instanceof UsageError && message.test(error.message) && error.hint !== "";
}
