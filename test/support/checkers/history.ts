/**
 * The format of the client histories that the checkers read. The simulator and the tests against real
 * processes both record it. Keys and values are strings. Values are unique, so each value identifies the
 * write that produced it.
 */

/** One client request and its outcome. */
export interface Operation {
  /** The client's id. Each client has at most one operation outstanding. */
  readonly client: number;
  /** The time of the call, on a clock that all clients share. */
  readonly callMs: number;
  /**
   * The time of the response. Infinity means that the outcome is unknown: the operation may take effect at
   * any time after the call, or never.
   */
  readonly returnMs: number;
  readonly request: ModelRequest;
  /** Undefined if the outcome is unknown. Failures that definitely had no effect are not recorded. */
  readonly response: ModelResponse | undefined;
}

export type ModelRequest =
  | { readonly kind: "range"; readonly key: string; readonly rangeEnd: string; readonly revision: number }
  /**
   * A transaction without comparisons runs `success`. Puts and deletes are recorded as transactions of one
   * operation.
   */
  | {
      readonly kind: "txn";
      readonly compares: readonly Compare[];
      readonly success: readonly WriteOrRead[];
      readonly failure: readonly WriteOrRead[];
    }
  | { readonly kind: "leaseGrant"; readonly lease: string; readonly ttlSeconds: number }
  | { readonly kind: "leaseRevoke"; readonly lease: string }
  | { readonly kind: "compaction"; readonly revision: number };

export interface Compare {
  readonly key: string;
  readonly target: "modRevision" | "version" | "value";
  readonly equals: number | string;
}

export type WriteOrRead =
  | { readonly kind: "put"; readonly key: string; readonly value: string; readonly lease: string }
  | { readonly kind: "delete"; readonly key: string; readonly rangeEnd: string }
  | { readonly kind: "range"; readonly key: string; readonly rangeEnd: string };

export interface KeyValueSeen {
  readonly key: string;
  readonly value: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  /** The lease id, or "" if the key has no lease. */
  readonly lease: string;
}

/** A response. `revision` is the revision in the response header. */
export type ModelResponse =
  | { readonly kind: "range"; readonly revision: number; readonly kvs: readonly KeyValueSeen[] }
  | {
      readonly kind: "txn";
      readonly revision: number;
      readonly succeeded: boolean;
      readonly results: readonly (
        | { readonly kind: "put" }
        | { readonly kind: "delete"; readonly deleted: number }
        | { readonly kind: "range"; readonly kvs: readonly KeyValueSeen[] }
      )[];
    }
  | { readonly kind: "done"; readonly revision: number }
  /** The state machine rejected the request with this etcd error text. The request had no effect. */
  | { readonly kind: "rejected"; readonly error: string };

/**
 * One watch of one client, from its creation until it or the run ends. A resumed watch counts as the same
 * watch.
 */
export interface WatchHistory {
  readonly client: number;
  readonly key: string;
  readonly rangeEnd: string;
  /** The first revision to watch, or 0 to start with the next event. */
  readonly startRevision: number;
  readonly prevKv: boolean;
  readonly responses: readonly WatchSeen[];
}

export type WatchSeen =
  | { readonly kind: "created"; readonly atMs: number; readonly revision: number }
  | { readonly kind: "progress"; readonly atMs: number; readonly revision: number }
  | {
      readonly kind: "compacted";
      readonly atMs: number;
      readonly compactRevision: number;
      /** Whether the watch was known to be up to date and had applied no backpressure since. */
      readonly wasUpToDate?: boolean;
    }
  /** The stream broke and was reopened from `fromRevision`. */
  | { readonly kind: "resumed"; readonly atMs: number; readonly fromRevision: number }
  | {
      readonly kind: "events";
      readonly atMs: number;
      /** The revision in the response header. */
      readonly revision: number;
      readonly events: readonly EventSeen[];
    };

export interface EventSeen {
  readonly type: "put" | "delete";
  readonly kv: KeyValueSeen;
  readonly prev: KeyValueSeen | undefined;
}
