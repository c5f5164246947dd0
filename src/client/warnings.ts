/** Reports probable mistakes of the application that are not certain enough for an error, as process warnings. */

import { type ByteString, toUtf8 } from "../lib/bytes.ts";
import { callSafely } from "./emitter.ts";
import type { MetaStoreError } from "./errors.ts";
import type { RetryOptions } from "./options.ts";

/** The `code` of each warning, which Node's `--disable-warning` accepts. */
type WarningCode = "METASTORE_UNREACHABLE" | "METASTORE_REPEATED_PREFIX" | "METASTORE_IDLE_LEADER";

/** The warnings of one client. Each kind is emitted once, so that a loop cannot flood the application's log. */
export class Warnings {
  readonly #emitted = new Set<WarningCode>();
  readonly #connections: { readonly hasConnected: boolean };

  constructor(connections: { readonly hasConnected: boolean }) {
    this.#connections = connections;
  }

  emitOnce(code: WarningCode, message: string): void {
    if (this.#emitted.has(code)) return;
    this.#emitted.add(code);
    process.emitWarning(message, { code });
  }

  /** Warns if a key that is relative to the prefix of a view or a mirror starts with that prefix. */
  checkRelativeKey(call: string, prefix: ByteString | undefined, key: ByteString): void {
    if (!prefix?.endsWith("/") || !key.startsWith(prefix)) return;
    const [given, meant] = [key, prefix + key].map((each) => JSON.stringify(toUtf8(each as ByteString)));
    this.emitOnce(
      "METASTORE_REPEATED_PREFIX",
      `${call}: ${given} means the key ${meant}, because the prefix is added to it; pass the key without the prefix`,
    );
  }

  /**
   * Returns the function through which an operation reports its retries. It calls the application's `onRetry`. Without
   * one, it warns if no endpoint has ever responded, because the address is then probably wrong and the wait would not end.
   */
  retryListener(operation: string, { onRetry }: RetryOptions): (error: MetaStoreError) => void {
    if (onRetry !== undefined) return (error) => callSafely(() => onRetry(error));
    return ({ message }) => {
      if (this.#connections.hasConnected) return;
      this.emitOnce(
        "METASTORE_UNREACHABLE",
        `${operation} keeps trying, but no MetaStore endpoint has responded yet: ${message}; check the endpoints, or pass onRetry to report this yourself`,
      );
    };
  }
}
