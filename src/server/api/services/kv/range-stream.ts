/**
 * The server side of the KV API's RangeStream method, with which a client reads a large range of keys as a
 * series of messages.
 */

import { encodeRangeStreamResponse, type RangeRequest, type RangeResponse } from "../../../../codec/index.ts";
import { assert } from "../../../../lib/assert.ts";
import type { MaybePromise } from "../../../../lib/async/maybe-promise.ts";
import type { Cancellable } from "../../../../lib/async/wait-list.ts";
import { keyAfter } from "../../../../lib/bytes.ts";
import { assertValidRangeStream } from "../../../mvcc/index.ts";
import type { Handlers } from "../../dispatch/rpc-table.ts";
import { completeHeader } from "../../response-header.ts";
import type { ServerStream } from "../../transport/transport.ts";
import type { ServiceContext } from "../shared/service-context.ts";
import { createWritableWaiter } from "../shared/wait-writable.ts";
import { readFromDisk, unseenKeys } from "./disk-reads.ts";
import type { RangeEncoder } from "./range-encoder.ts";

const FIRST_CHUNK_KEYS = 10;

/**
 * Creates the handler of the RangeStream RPC, which sends the result of a range read as several messages. All
 * keys are read at the same revision.
 */
export function createRangeStream(
  context: ServiceContext,
  encoder: RangeEncoder,
): Handlers<"etcdserverpb.KV">["RangeStream"] {
  // The next chunk is only read when the stream is writable, so a range of any size needs memory for only a
  // few chunks.
  const { node, operations } = context;

  const serve = async (request: RangeRequest, stream: ServerStream): Promise<void> => {
    assertValidRangeStream(request);
    if (!request.serializable) await node.readBarrier();
    if (request.countOnly) {
      const response = await operations.readPart(request, stream.context, () => node.kv.range(request));
      completeHeader(response, node);
      stream.send(encodeRangeStreamResponse({ rangeResponse: response }));
      return;
    }
    await sendChunks(request, stream, context, encoder);
  };

  return (request, stream) => {
    const served = serve(request, stream).then(
      () => stream.end(),
      (error: Error) => stream.end(error),
    );
    stream.context.holdUntil?.(served);
  };
}

async function sendChunks(
  request: RangeRequest,
  stream: ServerStream,
  context: ServiceContext,
  encoder: RangeEncoder,
): Promise<void> {
  const { node, requestBytesMax, memory } = context;
  const writable = createWritableWaiter(stream);
  const keysMax = request.limit > 0 ? request.limit : Number.POSITIVE_INFINITY;
  let chunkKeys = FIRST_CHUNK_KEYS;
  let sentKeys = 0;
  let key = request.key;
  let { revision } = request;
  let firstRevision: number | undefined;
  let mustWait = false;
  for (;;) {
    // Wait for the memory budget before reading the next chunk. Chunks read ahead for thousands of stalled
    // clients would exhaust the memory.
    if (mustWait || memory.responses.isOverdrawn) await memory.responses.waitForCapacity(stream.context);
    if (stream.context.isCancelled) return;
    const limit = Math.min(chunkKeys, keysMax - sentKeys);
    // Only the last chunk reports a count.
    const isCounted = sentKeys + limit >= keysMax;
    const chunkRequest = { ...request, key, revision, limit };
    let pendingRead: MaybePromise<RangeResponse | undefined> = context.operations.readPart(
      chunkRequest,
      stream.context,
      () => readChunk(chunkRequest, isCounted, stream.context, context),
    );
    let read: RangeResponse | undefined = pendingRead instanceof Promise ? await pendingRead : pendingRead;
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
    const last = read.kvs.at(-1);
    let encoding = encoder.tryEncodeChunk(
      isFinal
        ? lastChunk(read, sentKeys, firstRevision, node)
        : { header: undefined, kvs: read.kvs, more: false, count: 0 },
      stream.context,
    );
    // A suspended function keeps its variables, so the chunk would stay in memory while the stream waits.
    read = pendingRead = undefined;
    mustWait = encoding === undefined;
    if (encoding === undefined) continue;
    const message = await encoding;
    encoding = undefined;
    if (stream.context.isCancelled) return;
    const isWritable = stream.send(message);
    if (isFinal) return;
    sentKeys = readKeys;
    assert(last !== undefined, "every RangeStream message except the last must contain keys");
    key = keyAfter(last.key);
    if (message.length < requestBytesMax / 2) chunkKeys *= 2;
    else if (message.length > requestBytesMax * 2) chunkKeys = Math.max(1, Math.floor(chunkKeys / 2));
    if (!isWritable) await writable.untilWritable();
  }
}

/**
 * Reads one part of a long list, such as a message of a RangeStream response. Returns undefined if loading the requested number
 * of keys from disk would use too much memory.
 */
export function readChunk(
  request: RangeRequest,
  isCounted: boolean,
  call: Cancellable,
  { node, requestBytesMax, memory }: Pick<ServiceContext, "node" | "requestBytesMax" | "memory">,
): MaybePromise<RangeResponse | undefined> {
  if (node.kv.isInMemory) return node.kv.range(request, isCounted);
  return readFromDisk(memory, {
    call,
    keyCount: unseenKeys(request),
    valueBytesMax: requestBytesMax,
    // A single key is read whatever its size.
    read: (loadedBytesMax) =>
      node.kv.range(request, isCounted, request.limit === 1 ? undefined : loadedBytesMax),
  });
}

/**
 * Builds the last message of a RangeStream response. Besides keys, it carries the response header, the `more`
 * flag and the total key count.
 */
function lastChunk(
  read: RangeResponse,
  keysBefore: number,
  revision: number,
  node: ServiceContext["node"],
): RangeResponse {
  const { header, kvs, more, count } = completeHeader(read, node);
  assert(header !== undefined, "the last RangeStream message must have a response header");
  return { header: { ...header, revision }, kvs, more, count: keysBefore + count };
}
