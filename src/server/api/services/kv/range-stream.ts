import {
  decodeRangeRequest,
  encodeRangeStreamResponse,
  type RangeRequest,
  type RangeResponse,
} from "../../../../codec/index.ts";
import { assert } from "../../../../lib/assert.ts";
import type { MaybePromise } from "../../../../lib/async/maybe-promise.ts";
import { keyAfter } from "../../../../lib/bytes.ts";
import { assertValidRangeStream } from "../../../mvcc/index.ts";
import { recorded } from "../../dispatch/audit.ts";
import { completeHeader } from "../../response-header.ts";
import { unreadAnswers } from "../../transport/response-budget.ts";
import type { MethodHandler, ServerStream } from "../../transport/transport.ts";
import type { ServiceContext } from "../shared/service-context.ts";
import { roomOf } from "../shared/wait-writable.ts";
import { readFromDisk, unseenKeys } from "./disk-reads.ts";
import type { RangeAnswers } from "./range-encoder.ts";

const FIRST_CHUNK_KEYS = 10;

/**
 * KV.RangeStream (semantics-kv-mvcc 3.9): the unary answer in chunks, all read at one revision. A chunk is read
 * when the peer has room for it, so a range of any size costs the memory of a few chunks.
 */
export function createRangeStream(context: ServiceContext, rangeAnswers: RangeAnswers): MethodHandler {
  const { node, guard, operations } = context;

  const serve = async (bytes: Buffer, stream: ServerStream): Promise<void> => {
    const request = recorded(decodeRangeRequest(bytes), stream.context);
    guard.admit(stream.context, false);
    assertValidRangeStream(request);
    if (!request.serializable) await node.readBarrier();
    if (request.countOnly) {
      const response = await operations.readPart(request, stream.context, () => node.kv.range(request));
      completeHeader(response, node);
      stream.send(encodeRangeStreamResponse({ rangeResponse: response }));
      return;
    }
    await sendChunks(request, stream, context, rangeAnswers);
  };

  return {
    kind: "serverStream",
    handle: (bytes, stream) => {
      serve(bytes, stream).then(
        () => stream.end(),
        (error: Error) => stream.end(error),
      );
    },
  };
}

async function sendChunks(
  request: RangeRequest,
  stream: ServerStream,
  context: ServiceContext,
  rangeAnswers: RangeAnswers,
): Promise<void> {
  const { node, requestBytesMax } = context;
  const room = roomOf(stream);
  const keysMax = request.limit > 0 ? request.limit : Number.POSITIVE_INFINITY;
  let chunkKeys = FIRST_CHUNK_KEYS;
  let sentKeys = 0;
  let key = request.key;
  let { revision } = request;
  let firstRevision: number | undefined;
  for (;;) {
    // What is read already, for thousands who read nothing, would fill the memory too.
    if (unreadAnswers.isFull) await unreadAnswers.room();
    if (stream.context.isCancelled) return;
    const limit = Math.min(chunkKeys, keysMax - sentKeys);
    // Only the last chunk tells a count.
    const isCounted = sentKeys + limit >= keysMax;
    const chunkRequest = { ...request, key, revision, limit };
    const answer = context.operations.readPart(chunkRequest, stream.context, () =>
      readChunk(chunkRequest, isCounted, context),
    );
    const read = answer instanceof Promise ? await answer : answer;
    if (stream.context.isCancelled) return;
    if (read === undefined) {
      chunkKeys = Math.ceil(limit / 2);
      continue;
    }
    if (firstRevision === undefined) {
      completeHeader(read, node);
      firstRevision = read.header?.revision ?? 0;
      if (revision <= 0) revision = firstRevision;
    }
    const readKeys = sentKeys + read.kvs.length;
    const isFinal = !read.more || readKeys >= keysMax;
    const chunk: RangeResponse = isFinal
      ? lastChunk(read, sentKeys, firstRevision, node)
      : { header: undefined, kvs: read.kvs, more: false, count: 0 };
    const message = await rangeAnswers.encodeChunk(chunk, stream.context);
    if (stream.context.isCancelled) return;
    const hasRoom = stream.send(message);
    if (isFinal) return;
    sentKeys = readKeys;
    const last = read.kvs.at(-1);
    assert(last !== undefined, "a chunk with more behind it has keys");
    key = keyAfter(last.key);
    if (message.length < requestBytesMax / 2) chunkKeys *= 2;
    else if (message.length > requestBytesMax * 2) chunkKeys = Math.max(1, Math.floor(chunkKeys / 2));
    if (!hasRoom) await room.wait();
  }
}

/** Undefined: so many keys are too large to be read at once. */
function readChunk(
  request: RangeRequest,
  isCounted: boolean,
  { node, requestBytesMax }: ServiceContext,
): MaybePromise<RangeResponse | undefined> {
  if (node.kv.isInMemory) return node.kv.range(request, isCounted);
  return readFromDisk({
    keyCount: unseenKeys(request),
    valueBytesMax: requestBytesMax,
    // One key comes whatever it takes.
    read: (loadedBytesMax) =>
      node.kv.range(request, isCounted, request.limit === 1 ? undefined : loadedBytesMax),
  });
}

/** It has what a unary answer has beside the keys. */
function lastChunk(
  read: RangeResponse,
  keysBefore: number,
  revision: number,
  node: ServiceContext["node"],
): RangeResponse {
  const { header, kvs, more, count } = completeHeader(read, node);
  assert(header !== undefined, "completeHeader gives a header");
  return { header: { ...header, revision }, kvs, more, count: keysBefore + count };
}
