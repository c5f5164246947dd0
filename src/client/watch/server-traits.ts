/**
 * Finds out what the server behind a Watch call can be trusted with.
 *
 * Before 3.4.31 and 3.5.13, etcd responds to a progress request before it has sent the history (etcd issue 15220), or
 * ignores the request while the watch has no event (etcd issue 17507). Its gRPC proxy drops every progress request, although
 * it reports the version of a member.
 */

import { Metadata } from "@grpc/grpc-js";
import { decodeWatchResponse, encodeWatchRequest } from "../../codec/index.ts";
import { fromUtf8 } from "../../lib/bytes.ts";
import { DecodeError, grpcCode } from "../../lib/errors.ts";
import type { ClientClock } from "../clock.ts";
import { MetaStoreError } from "../errors.ts";
import { abortWith, unlessAborted } from "../transport/abort.ts";
import { CallFailure, noResponseInTimeText } from "../transport/call-failure.ts";
import type { Connection } from "../transport/connection.ts";
import { methods, watchPath } from "../transport/methods.ts";
import type { Caller } from "../transport/unary-caller.ts";

export interface ServerTraits {
  /** True if the server responds to a progress request after it has sent all earlier events, and never before. */
  readonly hasProgress: boolean;
  /**
   * True if a watch that starts at the compaction revision can be known to be complete. That needs progress requests, and
   * the revision's deletions, which etcd discards before 3.5.16 (etcd pull request 18474).
   */
  readonly hasCompactionRevision: boolean;
  /** False if the server is etcd's gRPC proxy, or may be. */
  readonly isMember: boolean;
}

/** The traits of MetaStore and of current etcd. */
export const soundTraits: ServerTraits = { hasProgress: true, hasCompactionRevision: true, isMember: true };
const proxyTraits: ServerTraits = { hasProgress: false, hasCompactionRevision: false, isMember: false };

/** Time for which later Watch calls to the same member reuse a result, in milliseconds. */
const cacheMs = 60_000;
/** Maximum time that the test for a proxy waits for its response, in milliseconds. */
const probeTimeoutMs = 4_000;

interface Lookup {
  readonly memberId: bigint;
  readonly untilMs: number;
  readonly traits: ServerTraits;
}

export class TraitsReader {
  readonly #clock: ClientClock;
  readonly #caller: Caller;
  readonly #lookups = new WeakMap<Connection, Lookup>();

  constructor(clock: ClientClock, caller: Caller) {
    this.#clock = clock;
    this.#caller = caller;
  }

  /**
   * Returns the traits of the etcd member that has confirmed a watch. If the server cannot be examined, or if `signal` is
   * aborted, it is trusted with nothing.
   */
  async read(connection: Connection, memberId: bigint, signal: AbortSignal): Promise<ServerTraits> {
    const known = this.#lookups.get(connection);
    if (known?.memberId === memberId && this.#clock.nowMs() < known.untilMs) return known.traits;
    const ended = new AbortController();
    abortWith(ended, signal);
    try {
      const [ofVersion, isMember] = await Promise.all([
        this.#traitsOfVersion(connection, memberId, ended.signal),
        this.#isMember(connection, ended.signal),
      ]);
      const traits = isMember ? ofVersion : proxyTraits;
      this.#lookups.set(connection, { memberId, untilMs: this.#clock.nowMs() + cacheMs, traits });
      return traits;
    } catch (error) {
      if (error instanceof MetaStoreError || error instanceof CallFailure || error instanceof DecodeError)
        return proxyTraits;
      throw error;
    } finally {
      ended.abort();
    }
  }

  async #traitsOfVersion(
    connection: Connection,
    memberId: bigint,
    signal: AbortSignal,
  ): Promise<ServerTraits> {
    try {
      const { header, version } = await this.#caller.callWithRetries(
        methods.status,
        {},
        { connection, signal },
      );
      // A load balancer can send the two calls to members with different versions.
      const isSameMember = header?.memberId === memberId;
      const isAtLeast = (oldest: string): boolean =>
        isSameMember && /^\d/.test(version) && version.localeCompare(oldest, "en", { numeric: true }) >= 0;
      return {
        hasProgress: isAtLeast(version.startsWith("3.4.") ? "3.4.31" : "3.5.13"),
        hasCompactionRevision: isAtLeast("3.5.16"),
        isMember: true,
      };
    } catch (error) {
      // Only the first releases of etcd 3.6 reserve the call for the root role.
      if (error instanceof MetaStoreError && error.etcdCode === "permissionDenied") return soundTraits;
      throw error;
    }
  }

  /**
   * Requests a watch of an empty range. A member rejects it with its usual header, even without a token. The proxy rejects it
   * by itself, and does not know the cluster's ID.
   */
  async #isMember(connection: Connection, signal: AbortSignal): Promise<boolean> {
    const { promise, resolve, reject } = Promise.withResolvers<Buffer>();
    const call = connection.duplex(watchPath, new Metadata(), { onMessage: resolve, onEnd: reject });
    const timer = this.#clock.after(probeTimeoutMs, () =>
      reject(new CallFailure(grpcCode.deadlineExceeded, noResponseInTimeText, true)),
    );
    const flags = { progressNotify: false, prevKv: false, fragment: false, filters: [], watchId: 0 };
    const request = { key: fromUtf8("b"), rangeEnd: fromUtf8("a"), startRevision: 0, ...flags };
    call.send(encodeWatchRequest({ case: "create", request }));
    try {
      return Boolean(decodeWatchResponse(await unlessAborted(promise, signal)).header?.clusterId);
    } finally {
      timer.cancel();
      call.cancel();
    }
  }
}
