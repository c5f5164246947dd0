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
  const { node, config, memory } = context;
  const writable = createWritableWaiter(stream);
  const keysMax = request.limit > 0 ? request.limit : Number.POSITIVE_INFINITY;
  let chunkKeys = FIRST_CHUNK_KEYS;
  let sentKeys = 0;
  let key = request.key;
  let { revision } = request;
  let firstRevision: number | undefined;
  let drained: Promise<void> | undefined;

  /** Has its own scope, so that a chunk does not stay in memory while the stream waits. */
  const sendChunk = async (): Promise<"done" | "more" | "noMemory"> => {
    const limit = Math.min(chunkKeys, keysMax - sentKeys);
    // Only the last chunk reports a count.
    const isCounted = sentKeys + limit >= keysMax;
    const chunkRequest = { ...request, key, revision, limit };
    const pendingRead = context.operations.readPart(chunkRequest, stream.context, () =>
      readChunk(chunkRequest, isCounted, stream.context, context),
    );
    const read = pendingRead instanceof Promise ? await pendingRead : pendingRead;
    if (stream.context.isCancelled) return "done";
    if (read === undefined) {
      chunkKeys = Math.ceil(limit / 2);
      return "more";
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
    const message = await encoder.tryEncodeChunk(chunk, stream.context);
    if (stream.context.isCancelled) return "done";
    if (message === undefined) return "noMemory";
    const isWritable = stream.send(message);
    if (isFinal) return "done";
    sentKeys = readKeys;
    const last = read.kvs.at(-1);
    assert(last !== undefined, "every RangeStream message except the last must contain keys");
    key = keyAfter(last.key);
    if (message.length < config.requestSizeBytesMax / 2) chunkKeys *= 2;
    else if (message.length > config.requestSizeBytesMax * 2)
      chunkKeys = Math.max(1, Math.floor(chunkKeys / 2));
    // The wait starts here, because the stream may drain before the caller continues.
    if (!isWritable) drained = writable.untilWritable();
    return "more";
  };

  for (let outcome = "more"; outcome !== "done"; outcome = await sendChunk()) {
    await drained;
    // Chunks that were read ahead for thousands of stalled clients would exhaust the memory.
    if (outcome === "noMemory" || memory.responses.isOverdrawn)
      await memory.responses.waitForCapacity(stream.context);
    if (stream.context.isCancelled) return;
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
  { node, config, memory }: Pick<ServiceContext, "node" | "config" | "memory">,
): MaybePromise<RangeResponse | undefined> {
  if (node.kv.isInMemory) return node.kv.range(request, isCounted);
  return readFromDisk(memory, {
    call,
    keyCount: unseenKeys(request),
    valueBytesMax: config.requestSizeBytesMax,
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
