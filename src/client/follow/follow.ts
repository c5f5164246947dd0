/** The iterators behind `follow()`: the current values of a range, then its changes. */

import type { ByteString } from "../../lib/bytes.ts";
import { closedError } from "../errors.ts";
import {
  type Decoder,
  decodeEntry,
  type InvalidValueOptions,
  invalidValueOptionKinds,
} from "../keys/codec.ts";
import { allKeys, checkTarget, type KeyTarget } from "../kv/key.ts";
import type { KeyValue } from "../kv/key-value.ts";
import type { RetryOptions } from "../options.ts";
import type { Scope } from "../scope.ts";
import { abortOnReturn, abortWith } from "../transport/abort.ts";
import { checkOptions, kinds } from "../validate.ts";
import { Feed } from "./feed.ts";

/** Options of {@link Namespace.follow} and {@link Election.observe}. */
export interface FollowOptions extends RetryOptions {
  /** Aborting this signal ends the iteration without an error. */
  readonly signal?: AbortSignal | undefined;
}

const followOptionKinds = { signal: kinds.signal, onRetry: kinds.callback };

/** Options of {@link View.follow}. */
export interface ViewFollowOptions extends FollowOptions, InvalidValueOptions {}

/**
 * The event with which `follow()` reports that it has delivered the complete state of the range at `revision`. It
 * comes after the initial values, and again whenever the client had to reread the range, as after a compaction.
 */
export interface Synced {
  /** Always `"synced"`: `follow()` has delivered the complete state of the range. */
  readonly type: "synced";
  /**
   * The revision at which the range was read. After a restore from a backup, it can be lower than revisions that
   * were reported earlier.
   */
  readonly revision: number;
}

/** A key that exists or has changed, as {@link Namespace.follow} reports it. */
export interface KeyChange {
  /** `"put"` if the key has the value in `kv`, and `"delete"` if it no longer exists. */
  readonly type: "put" | "delete";
  /** The key, decoded as UTF-8. Use `kv.key` for binary keys. */
  readonly key: string;
  /** The key-value pair. For a deletion, only the key and `revision` are meaningful. */
  readonly kv: KeyValue;
  /**
   * The revision of the change. If the client only noticed a deletion by rereading the range, this is the revision
   * of that read.
   */
  readonly revision: number;
}

/**
 * A key of a view or mirror that has a new value.
 *
 * @typeParam T - The type of the decoded value.
 */
export interface ValuePut<T> {
  /** Identifies this change as a new value. */
  readonly type: "put";
  /** The key, without the prefix of the view or mirror. */
  readonly key: string;
  /** The decoded value. */
  readonly value: T;
  /** The revision at which the value was written. */
  readonly revision: number;
}

/** A key of a view or mirror that no longer exists, or whose new value was passed to `onInvalid`. */
export interface ValueDelete {
  /** Identifies this change as a deletion. */
  readonly type: "delete";
  /** The key, without the prefix of the view or mirror. */
  readonly key: string;
  /**
   * The revision of the deletion. If the client only noticed the missing key when it read the whole range
   * again, this is the revision of that read.
   */
  readonly revision: number;
}

/**
 * A change to a key of a view or mirror. Check `type` to narrow it.
 *
 * @typeParam T - The type of the decoded value.
 */
export type ValueChange<T> = ValuePut<T> | ValueDelete;

/**
 * Implements `client.follow()`: returns an iterator over the current key-value pairs of a key or range and then
 * their changes.
 */
export function followKeys(
  scope: Scope,
  target: KeyTarget,
  options: FollowOptions,
): AsyncGenerator<KeyChange | Synced, void, undefined> {
  checkOptions("follow", options, followOptionKinds);
  checkTarget("follow", target);
  scope.assertOutsideAtomic("follow");
  return abortOnReturn((returned) => keyChanges(scope, target, options, returned));
}

/**
 * Implements `view.follow()`: returns an iterator over the current values under the view's prefix and then their
 * changes, decoded with `codec`.
 */
export function followValues<T>(
  scope: Scope,
  codec: Decoder<T>,
  options: ViewFollowOptions,
): AsyncGenerator<ValueChange<T> | Synced, void, undefined> {
  checkOptions("follow", options, { ...followOptionKinds, ...invalidValueOptionKinds });
  scope.assertOutsideAtomic("follow");
  return abortOnReturn((returned) => valueChanges(scope, codec, options, returned));
}

async function* keyChanges(
  scope: Scope,
  target: KeyTarget,
  options: FollowOptions,
  returned: AbortSignal,
): AsyncGenerator<KeyChange | Synced, void, undefined> {
  if (scope.closing.aborted) throw closedError().with({ operation: "follow", key: scope.fullKey(target) });
  const ended = new AbortController();
  abortWith(ended, options.signal, returned, scope.closing);
  const report = scope.parts.warnings.retryListener("follow", options);
  try {
    for await (const batch of new Feed(scope, "follow", target, ended.signal, report).batches()) {
      if (ended.signal.aborted) return;
      if (batch.type === "synced") yield { type: "synced", revision: batch.revision };
      else {
        for (const { type, kv } of batch.changes) {
          if (ended.signal.aborted) return;
          yield { type, key: kv.keyString(), kv, revision: kv.revision };
        }
      }
    }
  } finally {
    ended.abort();
  }
}

async function* valueChanges<T>(
  scope: Scope,
  codec: Decoder<T>,
  options: ViewFollowOptions,
  returned: AbortSignal,
): AsyncGenerator<ValueChange<T> | Synced, void, undefined> {
  const { signal, onInvalid } = options;
  const isEnded = (): boolean => Boolean(signal?.aborted) || returned.aborted || scope.closing.aborted;
  /** The keys for which the application has a value. Only these can be deleted, or become invalid. */
  const delivered = new Set<ByteString>();
  for await (const event of keyChanges(scope, allKeys, options, returned)) {
    if (event.type === "synced") {
      yield event;
      continue;
    }
    const { type, key, kv, revision } = event;
    const entry = type === "put" ? await decodeEntry(scope, codec, "follow", kv, onInvalid) : undefined;
    if (isEnded()) return;
    if (entry !== undefined) {
      delivered.add(kv.message.key);
      yield { type: "put", ...entry };
    } else if (delivered.delete(kv.message.key)) yield { type: "delete", key, revision };
  }
}
