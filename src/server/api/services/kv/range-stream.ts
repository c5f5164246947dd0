/**
 * The server side of the KV API's RangeStream method, with which a client reads a large range of keys as a
 * series of messages.
 */

import { encodeRangeStreamResponse, type RangeRequest, type RangeResponse } from "../../../../codec/index.ts";
import { assert } from "../../../../lib/assert.ts";
import { keyAfter } from "../../../../lib/bytes.ts";
import { assertValidRangeStream, type RangeReader } from "../../../mvcc/index.ts";
import type { MaybePromise } from "../../../util/maybe-promise.ts";
import type { Cancellable } from "../../../util/wait-list.ts";
import type { Handlers } from "../../dispatch/rpc-table.ts";
import { completeHeader } from "../../response-header.ts";
import type { CallContext, ServerStream } from "../../transport/transport.ts";
import type { ServiceContext } from "../shared/service-context.ts";
import { createWritableWaiter } from "../shared/wait-writable.ts";
import { readFromDisk, unseenKeys } from "./disk-reads.ts";

const FIRST_CHUNK_KEYS = 10;

/**
 * Creates the handler of the RangeStream RPC, which sends the result of a range read as several messages. All
 * keys are read at the same revision.
 */
export function createRangeStream(context: ServiceContext): Handlers<"etcdserverpb.KV">["RangeStream"] {
  // The next chunk is only read when the stream is writable, so a range of any size needs memory for only a
  // few chunks.
  const { node, operations } = context;

  const serve = async (request: RangeRequest, stream: ServerStream): Promise<void> => {
    assertValidRangeStream(request);
    if (!request.serializable) await node.reads.waitForReadIndex();
    if (request.countOnly) {
      const response = await operations.readPart(request, stream.context, () => node.kv.range(request));
      completeHeader(response, node);
      stream.send(encodeRangeStreamResponse({ rangeResponse: response }));
      return;
    }
    const writable = createWritableWaiter(stream);
    const sink: ChunkSink = {
      async trySend(chunk) {
        const message = await operations.encoder.tryEncodeChunk(chunk, stream.context);
        if (message === undefined || stream.context.isCancelled) return undefined;
        // The wait starts here, because the stream may drain before the caller continues.
        if (!stream.send(message)) sink.drained = writable.untilWritable();
        return message.length;
      },
    };
    await sendChunks(request, stream.context, sink, context);
  };

  return (request, stream) => {
    const served = serve(request, stream).then(
      () => stream.end(),
      (error: Error) => stream.end(error),
    );
    stream.context.holdUntil?.(served);
  };
}

/** Receives the parts of a long range. */
export interface ChunkSink {
  /** Resolves with the size of the chunk in bytes, or with undefined if there is no memory to send it now. */
  trySend(chunk: RangeResponse): Promise<number | undefined>;
  /** The next chunk is not read before this promise has resolved. */
  drained?: Promise<void>;
}

/** Reads a range at one revision, in chunks of about the size of a request. Returns early if the call is cancelled. */
export async function sendChunks(
  request: RangeRequest,
  call: CallContext,
  sink: ChunkSink,
  { operations, config, memory }: Pick<ServiceContext, "operations" | "config" | "memory">,
): Promise<void> {
  const { node } = operations;
  const keysMax = request.limit > 0 ? request.limit : Number.POSITIVE_INFINITY;
  let chunkKeys = FIRST_CHUNK_KEYS;
  let sentKeys = 0;
  let key = request.key;
  let { revision } = request;
  let firstRevision: number | undefined;

  /** Has its own scope, so that a chunk does not stay in memory while the stream waits. */
  const sendChunk = async (): Promise<"done" | "more" | "noMemory"> => {
    const limit = Math.min(chunkKeys, keysMax - sentKeys);
    // Only the last chunk reports a count.
    const isCounted = sentKeys + limit >= keysMax;
    const chunkRequest = { ...request, key, revision, limit };
    const pendingRead = operations.readPart(chunkRequest, call, () =>
      readChunk(chunkRequest, isCounted, call, { node, config, memory }),
    );
    const read = pendingRead instanceof Promise ? await pendingRead : pendingRead;
    if (call.isCancelled) return "done";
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
    const sentBytes = await sink.trySend(chunk);
    if (call.isCancelled) return "done";
    if (sentBytes === undefined) return "noMemory";
    if (isFinal) return "done";
    sentKeys = readKeys;
    const last = read.kvs.at(-1);
    assert(last !== undefined, "every RangeStream message except the last must contain keys");
    key = keyAfter(last.key);
    if (sentBytes < config.requestSizeBytesMax / 2) chunkKeys *= 2;
    else if (sentBytes > config.requestSizeBytesMax * 2) chunkKeys = Math.max(1, Math.floor(chunkKeys / 2));
    return "more";
  };

  for (let outcome = "more"; outcome !== "done"; outcome = await sendChunk()) {
    await sink.drained;
    // Chunks that were read ahead for thousands of stalled clients would exhaust the memory.
    if (outcome === "noMemory" || memory.responses.isOverdrawn) await memory.responses.waitForCapacity(call);
    if (call.isCancelled) return;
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
  kv: RangeReader = node.kv,
): MaybePromise<RangeResponse | undefined> {
  if (kv.isInMemory) return kv.range(request, isCounted);
  return readFromDisk(memory, {
    call,
    keyCount: unseenKeys(request),
    valueBytesMax: config.requestSizeBytesMax,
    // A single key is read whatever its size.
    read: (loadedBytesMax) => kv.range(request, isCounted, request.limit === 1 ? undefined : loadedBytesMax),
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
