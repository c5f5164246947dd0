/** What the engine needs from a cluster. The client, the CLI, the console and the REST API each supply an adapter. */

import type { AuthSetList } from "../lib/api/auth-sets.ts";
import type { ChangePage, ChangeQuery, Interval, Span } from "../lib/api/change-query.ts";
import type { JsonStamp } from "../lib/api/stamp.ts";
import type { ByteString } from "../lib/text/byte-string.ts";
import type { TimelinePoint } from "../lib/timeline.ts";
import type { Change, Version } from "./change.ts";

/** A cluster with its ID in hexadecimal, its timeline, and a revision that it has reached. */
export type ClusterPoint = TimelinePoint<string>;

export interface KeyCondition {
  readonly key: ByteString;
  /** The modification revision that the key must have, or 0 if the key must not exist. */
  readonly modRevision: number;
}

/** A write of one key, on the condition that the key is unchanged. */
export interface ConditionalWrite extends KeyCondition {
  /** The value to write, or undefined for a deletion. */
  readonly after: ByteString | undefined;
  /** The ID of the lease to attach in hexadecimal, or "current" if the key keeps the lease that it has. */
  readonly lease?: string | undefined;
}

export interface WriteLabel {
  readonly note: string;
  /** The value of the header `metastore-operation`. */
  readonly operation?: string | undefined;
}

export interface Committed {
  readonly point: ClusterPoint;
  /** Set if a condition has failed and nothing was written. It has the modification revision of each key, or 0. The guard's is last. */
  readonly foundRevisions: readonly number[] | undefined;
}

/** Why a request has failed. `tooMany` also covers a response that is too large, which only fewer keys can reduce. */
export type FailureKind =
  | "tooMany"
  | "tooLarge"
  | "leaseEnded"
  | "quota"
  | "compacted"
  | "forbidden"
  | "ambiguousTime"
  | "temporary"
  | "other";

export interface Failure {
  readonly kind: FailureKind;
  /** True if the request may have been applied. */
  readonly isUnknown: boolean;
}

/** The reads that list and select changes. */
export interface HistoryStore {
  /** Returns the present. Permission to read `key` is sufficient. */
  now(key: ByteString): Promise<ClusterPoint>;
  /** Returns the ranges that the user may read, in ascending order. */
  readableRanges(): Promise<readonly Interval[]>;
  /** Returns the last revision up to a time, or undefined if that is not known. */
  revisionAt(timeMs: number): Promise<number | undefined>;
  /** Use `readChanges` instead, which does not let missing history pass unnoticed. */
  changePages(query: ChangeQuery): AsyncIterable<ChangePage<Change>>;
  /** Reads keys with one request, now or at a revision. */
  get(keys: readonly ByteString[], revision?: number): Promise<(Version | undefined)[]>;
  isAlive(lease: string): Promise<boolean>;
  readonly failureOf: (error: unknown) => Failure;
}

/** How the recorded time of a change can differ from the true one. */
export type TimePrecision =
  /** MetaStore gives all changes of a second the time of the first one. */
  | { readonly kind: "second" }
  /** A recorder gives a change the time at which it was received. */
  | { readonly kind: "received"; readonly delayMsMax: number };

/** An undo on etcd, which an adapter has remembered because etcd records none. */
export interface EarlierUndo {
  readonly undone: Span;
  readonly plannedRevision: number;
  /** An evenly spaced sample of the keys to write. */
  readonly keyHashes: readonly number[];
}

export interface EarlierUndos {
  readonly undos: readonly EarlierUndo[];
  /** Returns the hash that `keyHashes` has for a key. */
  keyHashOf(key: ByteString): number;
  /** Where to look for the writes of those undos. Each store is asked for the keys that the previous one excludes. */
  readonly stores: readonly HistoryStore[];
}

/** The optional members supply facts for caveats. The engine decides what follows from them. */
export interface UndoStore extends HistoryStore {
  /** The default is that of MetaStore. */
  readonly timePrecision?: TimePrecision | undefined;
  /** Returns what some operations have done to users and roles, or undefined if the server does not record that. It needs the root role. */
  authChanges?(operations: readonly string[]): Promise<AuthSetList | undefined>;
  /** Returns the undos that the cluster at `point` has not recorded itself, if any are known. */
  earlierUndos?(point: ClusterPoint): EarlierUndos | undefined;
  /** Returns the keys that start with a prefix now. It makes one request, so use it only for small ranges. */
  listKeys(prefix: ByteString): Promise<ByteString[]>;
  /** Returns the stamp of a version that still exists, or undefined if none is recorded. */
  stampOf(key: ByteString, revision: number): Promise<JsonStamp | undefined>;
  /** Sends one transaction. `guard` is a further condition, on a key that is not written. */
  commit(writes: readonly ConditionalWrite[], label: WriteLabel, guard?: KeyCondition): Promise<Committed>;
}
