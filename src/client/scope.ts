/** Gives the high-level features of the client, such as views and locks, access to one namespace. */

import { type ByteString, toUtf8 } from "../lib/bytes.ts";
import { inContext } from "./errors.ts";
import { type Bytes, KeyRange, type KeyTarget, toByteString } from "./kv/key.ts";
import { KeyPrefix } from "./kv/key-prefix.ts";
import { KvClient } from "./kv/kv.ts";
import type { LeaseClient } from "./lease/lease.ts";
import type { InFlightCalls } from "./transport/in-flight.ts";
import type { UnaryCaller } from "./transport/unary-caller.ts";
import type { WatchStream } from "./watch/watch-stream.ts";
import type { Watcher, WatchOptions } from "./watch/watcher.ts";

/**
 * The objects that all namespaces of one client share.
 *
 * @internal The published declarations must omit these types, because they refer to grpc-js, which is bundled.
 */
export interface ClientParts {
  /** Sends the application's own calls. It rejects new calls once the client has begun to close. */
  readonly caller: UnaryCaller;
  /** Sends the calls of high-level operations, which must be able to finish during a graceful close. */
  readonly innerCaller: UnaryCaller;
  readonly innerLeases: LeaseClient;
  readonly watchStream: WatchStream;
  readonly createWatchStream: () => WatchStream;
  readonly inFlight: InFlightCalls;
  /** The client's default timeout of a call, in milliseconds. */
  readonly timeoutMs: number;
}

/** The KV, watch and lease calls of one namespace. During a graceful close, the KV and lease calls keep working. */
export class Scope {
  /** @internal */
  readonly parts: ClientParts;
  readonly prefix: KeyPrefix;
  readonly kv: KvClient;
  readonly leases: LeaseClient;
  /** A signal that is aborted when the client begins to close. Its reason is a MetaStoreError. */
  readonly closing: AbortSignal;

  /** @internal */
  constructor(parts: ClientParts, prefix: ByteString) {
    this.parts = parts;
    this.prefix = new KeyPrefix(prefix);
    this.kv = new KvClient(parts.innerCaller, this.prefix);
    this.leases = parts.innerLeases;
    this.closing = parts.inFlight.closing;
  }

  watch(target: KeyTarget, options: WatchOptions = {}): Watcher {
    return this.parts.watchStream.watch(target, options, this.prefix);
  }

  /** Returns the scope of a namespace inside this one. */
  within(prefix: Bytes): Scope {
    return new Scope(this.parts, (this.prefix.bytes + toByteString(prefix)) as ByteString);
  }

  /**
   * Returns a scope for the same namespace whose watches use a separate gRPC stream. The caller must cancel
   * those watches when `closing` is aborted.
   */
  withOwnWatchStream(): Scope {
    return new Scope({ ...this.parts, watchStream: this.parts.createWatchStream() }, this.prefix.bytes);
  }

  /** Returns a key, or the start of a range, with the namespace's prefix. Error messages use this form. */
  fullKey(target: KeyTarget): string {
    const key = target instanceof KeyRange ? target.start.replace(/^\0$/, "") : toByteString(target);
    return toUtf8((this.prefix.bytes + key) as ByteString);
  }

  /**
   * Runs a high-level operation, which may consist of several calls. A graceful close waits for the operation.
   * If it fails with a MetaStoreError, the error names the operation and the key.
   *
   * @throws MetaStoreError without running `work` if the client has begun to close.
   */
  async run<T>(operation: string, target: KeyTarget, work: () => Promise<T>): Promise<T> {
    const { inFlight } = this.parts;
    inFlight.begin();
    try {
      inFlight.assertOpen();
      return await work();
    } catch (error) {
      throw inContext(error, operation, () => this.fullKey(target));
    } finally {
      inFlight.end();
    }
  }
}
