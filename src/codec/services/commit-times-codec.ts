/**
 * The messages of the `metastorepb.History` service (`proto/metastore.proto`), which etcd does not have, and
 * their codecs. Times are in milliseconds since the Unix epoch, and 0 means that a time is unknown.
 */

import type { ResponseHeader } from "../messages.ts";
import { decoder, encoder } from "../protobuf/codec.ts";
import type { Reader } from "../protobuf/wire-reader.ts";
import type { Writer } from "../protobuf/wire-writer.ts";
import { readResponseHeader, writeResponseHeader } from "./header-codec.ts";

export interface CommitTimesRequest {
  /** The revisions whose commit times are requested. */
  revisions: number[];
  /** The time whose revision is requested. */
  timeMs: number;
}

export interface CommitTimesResponse {
  header: ResponseHeader | undefined;
  /** The commit time of each requested revision. */
  timesMs: number[];
  /** The latest revision committed at or before the requested time, or 0 if that time is before `earliestTimeMs`. */
  revision: number;
  /** The oldest readable revision. */
  oldestRevision: number;
  /** The commit time of `oldestRevision`. */
  oldestTimeMs: number;
  /** The earliest time for which the revision is known. */
  earliestTimeMs: number;
}

const readInt64 = (reader: Reader): number => reader.int64();

export const encodeCommitTimesRequest = encoder((writer: Writer, request: CommitTimesRequest) => {
  writer.int64(0x10, request.timeMs);
  writer.packedBigInt64(0x0a, request.revisions.map(BigInt));
});

export const decodeCommitTimesRequest = decoder((reader: Reader): CommitTimesRequest => {
  const request: CommitTimesRequest = { revisions: [], timeMs: 0 };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x0a) reader.packed(request.revisions, readInt64);
    else if (tag === 0x08) request.revisions.push(reader.int64());
    else if (tag === 0x10) request.timeMs = reader.int64();
    else reader.skip(tag);
  }
  return request;
});

export const encodeCommitTimesResponse = encoder((writer: Writer, response: CommitTimesResponse) => {
  writer.int64(0x30, response.earliestTimeMs);
  writer.int64(0x28, response.oldestTimeMs);
  writer.int64(0x20, response.oldestRevision);
  writer.int64(0x18, response.revision);
  writer.packedBigInt64(0x12, response.timesMs.map(BigInt));
  writer.message(0x0a, response.header, writeResponseHeader);
});

export const decodeCommitTimesResponse = decoder((reader: Reader): CommitTimesResponse => {
  const response: CommitTimesResponse = {
    header: undefined,
    timesMs: [],
    revision: 0,
    oldestRevision: 0,
    oldestTimeMs: 0,
    earliestTimeMs: 0,
  };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x0a) response.header = reader.message(readResponseHeader);
    else if (tag === 0x12) reader.packed(response.timesMs, readInt64);
    else if (tag === 0x10) response.timesMs.push(reader.int64());
    else if (tag === 0x18) response.revision = reader.int64();
    else if (tag === 0x20) response.oldestRevision = reader.int64();
    else if (tag === 0x28) response.oldestTimeMs = reader.int64();
    else if (tag === 0x30) response.earliestTimeMs = reader.int64();
    else reader.skip(tag);
  }
  return response;
});
