/**
 * Defines the internal object through which client features, such as locks, make KV, watch and lease calls under a
 * key prefix.
 */

import { type ByteString, toUtf8 } from "../lib/bytes.ts";
import type { ClientClock } from "./clock.ts";
import { inContext } from "./errors.ts";
import type { RevisionReader } from "./follow/revision-reader.ts";
import type { GetCombiner } from "./kv/get-combiner.ts";
import { type Bytes, checkKey, KeyRange, type KeyTarget, toByteString } from "./kv/key.ts";
import { KeyPrefix } from "./kv/key-prefix.ts";
import { KvClient } from "./kv/kv.ts";
import type { LeaseClient } from "./lease/lease.ts";
import type { InFlightCalls } from "./transport/in-flight.ts";
import { TimelinePin } from "./transport/timeline-pin.ts";
import type { Caller } from "./transport/unary-caller.ts";
import type { Warnings } from "./warnings.ts";
import type { WatchStream } from "./watch/watch-stream.ts";
import type { Watcher, WatchOptions } from "./watch/watcher.ts";

/**
 * The internal objects that a client shares among all of its key prefixes, such as its RPC senders and its watch
 * stream.
 *
 * @internal Left out of the published type declarations, because it refers to grpc-js types.
 */
export interface ClientParts {
  /**
   * Sends the RPCs that the application makes directly, such as `kv.put()`. It rejects new RPCs once the client
   * has begun to close.
   */
  readonly caller: Caller;
  /**
   * Sends the RPCs of operations that take several steps, such as releasing a lock. It still accepts RPCs while
   * the client is closing, so that those operations can finish.
   */
  readonly innerCaller: Caller;
  readonly innerLeases: LeaseClient;
  /** Sends the gets of the high-level API. It bypasses the pin of `inOneTimeline()`, so pinned reads use `kv`. */
  readonly getCombiner: GetCombiner;
  readonly watchStream: WatchStream;
  readonly createWatchStream: () => WatchStream;
  readonly revisionReader: RevisionReader;
  readonly inFlight: InFlightCalls;
  readonly warnings: Warnings;
  /** A signal that is aborted when the client's connections are closed, so that no operation can finish any more. */
  readonly destroyed: AbortSignal;
  readonly clock: ClientClock;
  /** The client's default timeout of a call, in milliseconds. */
  readonly timeoutMs: number;
}

/**
 * Makes KV, watch and lease calls under one key prefix, for client features such as locks. Its KV and lease calls
 * keep working while the client is closing, so that operations in progress can finish.
 */
export class Scope {
  /** @internal The client's shared internals, such as its RPC senders and its watch stream. */
  readonly parts: ClientParts;
  readonly prefix: KeyPrefix;
  readonly kv: KvClient;
  readonly leases: LeaseClient;
  readonly clock: ClientClock;
  /** A signal that is aborted when the client begins to close. Its reason is a MetaStoreError. */
  readonly closing: AbortSignal;
  /** True for the scope of a view from `lock.view()`. */
  isFenced = false;
  /** For the scope of a view, the prefix that was passed to `view()`. */
  viewPrefix: ByteString | undefined;

  /** @internal Creates an object that makes KV and watch calls under `prefix`, using the client's connections. */
  constructor(parts: ClientParts, prefix: ByteString) {
    this.parts = parts;
    this.prefix = new KeyPrefix(prefix);
    this.kv = new KvClient(parts.innerCaller, this.prefix);
    this.leases = parts.innerLeases;
    this.clock = parts.clock;
    this.closing = parts.inFlight.closing;
  }

  watch(target: KeyTarget, options: WatchOptions = {}): Watcher {
    const { watchStream, innerCaller: pin } = this.parts;
    if (!(pin instanceof TimelinePin)) return watchStream.watch(target, options, this.prefix);
    const watcher = watchStream.watch(
      target,
      { ...options, timelineId: pin.header?.timelineId },
      this.prefix,
    );
    return watcher.once("created", () => {
      pin.header ??= watcher.header;
    });
  }

  /**
   * Returns a copy of this object for the reads and watches of one operation. They fail with a CompactedError unless
   * they all belong to the same timeline.
   */
  inOneTimeline(): Scope {
    const { innerCaller } = this.parts;
    if (innerCaller instanceof TimelinePin) return this;
    return this.#withParts({ innerCaller: new TimelinePin(innerCaller) });
  }

  /** Returns an object that makes the same calls under a longer key prefix: the current prefix followed by `prefix`. */
  within(prefix: ByteString): Scope {
    return new Scope(this.parts, (this.prefix.bytes + prefix) as ByteString);
  }

  /**
   * Returns a copy of this object whose watches use a separate gRPC stream. Closing the client does not end those
   * watches, so the caller must cancel them.
   */
  withOwnWatchStream(): Scope {
    return this.#withParts({ watchStream: this.parts.createWatchStream() });
  }

  /** Returns a copy of this object that makes its KV calls through `kv`. */
  withKv(kv: KvClient): Scope {
    return Object.assign(this.#withParts({}), { kv });
  }

  #withParts(changes: Partial<ClientParts>): Scope {
    const copy = new Scope({ ...this.parts, ...changes }, this.prefix.bytes);
    copy.viewPrefix = this.viewPrefix;
    return copy;
  }

  /**
   * Throws a TypeError inside the function of `atomic()`. `run` checks this itself, so only an operation that
   * starts without `run`, such as a watch, has to call it.
   */
  assertOutsideAtomic(operation: string): void {
    this.parts.inFlight.atomicGuard.assertOutside(operation, this.viewPrefix !== undefined);
  }

  /** Throws a TypeError unless `key` is one key. In a view, also warns if the key repeats the view's prefix. */
  checkKey(call: string, key: Bytes): void {
    checkKey(call, key);
    if (this.viewPrefix !== undefined)
      this.parts.warnings.checkRelativeKey(call, this.viewPrefix, toByteString(key));
  }

  /** Runs `work` as if no function of `atomic()` had started it. */
  outsideAtomic<T>(work: () => T): T {
    return this.parts.inFlight.atomicGuard.outside(work);
  }

  /** Returns a key, or the start of a range, with the namespace's prefix. Error messages use this form. */
  fullKey(target: KeyTarget): string {
    const key = target instanceof KeyRange ? target.key.replace(/^\0$/, "") : toByteString(target);
    return toUtf8((this.prefix.bytes + key) as ByteString);
  }

  /**
   * Runs a high-level operation, which may consist of several calls. A graceful close waits for the operation.
   * If it fails with a MetaStoreError, the error names the operation and the key.
   *
   * @throws MetaStoreError without running `work` if the client has begun to close.
   * @throws TypeError without running `work` inside the function of `atomic()`.
   */
  run<T>(operation: string, target: KeyTarget, work: () => Promise<T>): Promise<T> {
    return this.runEvenIfClosing(operation, target, () => {
      this.parts.inFlight.assertOpen();
      return work();
    });
  }

  /** Runs an operation as `run` does, but also during a graceful close. */
  async runEvenIfClosing<T>(operation: string, target: KeyTarget, work: () => Promise<T>): Promise<T> {
    this.assertOutsideAtomic(operation);
    const { inFlight } = this.parts;
    inFlight.begin();
    try {
      return await work();
    } catch (error) {
      throw inContext(error, operation, () => this.fullKey(target));
    } finally {
      inFlight.end();
    }
  }
}
