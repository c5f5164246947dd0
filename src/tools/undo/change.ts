/** The changes and versions that the commands list and undo, in the form in which the client library supplies them. */

import type { ChangeStamp } from "../../change-log/index.ts";
import type { KeyValue } from "../../client/index.ts";
import { authorKinds, type JsonStamp, toJsonStamp } from "../../lib/api/stamp.ts";
import { type ByteString, toUtf8 } from "../../lib/bytes.ts";
import { hexId } from "../../lib/text/format.ts";
import type * as undo from "../../undo/index.ts";
import { NO_LEASE } from "../../undo/index.ts";

export interface Version extends undo.Version {
  readonly value: ByteString;
  readonly version: number;
}

export interface Change extends undo.Change {
  readonly key: ByteString;
  /** Undefined for a creation, for etcd's compaction revision, and if the query did not ask for it. */
  readonly before: Version | undefined;
  readonly after: Version | undefined;
  /** The stamp of `before`, if it is known. */
  readonly beforeStamp: JsonStamp | undefined;
}

/** A past state. With neither field, it is the latest state. */
export interface Point {
  readonly rev?: number | undefined;
  readonly at?: Date | undefined;
  /** If true, a time before the cluster was created selects the empty store. */
  readonly mayPrecedeCluster?: boolean;
}

/** The keys of a range at one revision. */
export interface PastKeys {
  readonly revision: number;
  /** The cluster that the keys are read from. */
  readonly origin: { readonly clusterId: bigint; readonly timelineId: string | undefined };
  /** The number of keys, if it is known before they have been read. */
  readonly count: number | undefined;
  /** The keys in ascending order. They can be read only once. */
  readonly pages: AsyncIterable<readonly KeyValue[]>;
}

export function toVersion(kv: KeyValue["message"] | undefined): Version | undefined {
  if (kv === undefined) return undefined;
  const { value, lease, createRevision, modRevision, version } = kv;
  return { value, lease: lease === 0n ? NO_LEASE : hexId(lease), createRevision, modRevision, version };
}

export function stampOf(stamp: ChangeStamp | undefined): JsonStamp {
  if (stamp === undefined) return {};
  const { author, authorKind, timeMs, note } = stamp;
  const kind = authorKinds[authorKind - 1];
  // A recorder knows only the time.
  if (kind === undefined && timeMs > 0)
    return {
      time: new Date(timeMs).toISOString(),
      ...(stamp.isTimeUpperBound && { isTimeUpperBound: true }),
    };
  if (kind === undefined) return {};
  const fields = { author: toUtf8(author), authorKind: kind, note: toUtf8(note) };
  return toJsonStamp({ ...fields, time: timeMs === 0 ? undefined : new Date(timeMs) });
}
