/** Serves one connection of `GET /v1/watch`: finds where to start, then sends the initial values and the changes. */

import {
  createRangeRequest,
  decodeRangeStreamResponse,
  decodeWatchResponse,
  type Event,
  encodeRangeRequest,
  encodeWatchRequest,
  eventType,
  type KeyValue,
  type WatchResponse,
} from "../../../../../codec/index.ts";
import { type ByteString, EMPTY, prefixEnd } from "../../../../../lib/bytes.ts";
import { RequestError, StatusError } from "../../../../../lib/errors.ts";
import type { WatchEvent } from "../../../../../lib/rest/types.ts";
import type { KeyRange } from "../../../../auth/index.ts";
import { onShutdown } from "../../io/in-flight-responses.ts";
import { ProblemError, toProblem } from "../problem.ts";
import type { RestRequest } from "../route.ts";
import { jsonKey, jsonKeyValue } from "../schemas.ts";
import {
  afterInitialKey,
  afterRevision,
  type ChangePosition,
  ENDED_ID,
  formatEventId,
  type InitialPosition,
  type Position,
} from "./event-id.ts";
import { type EventBlock, EventStream, endEventStream } from "./event-stream.ts";
import { LocalCall } from "./local-call.ts";

/** Interval at which a stream sends a heartbeat, advances its event id and verifies its token again. */
const HEARTBEAT_MS = 10_000;
/** Time that a client gets to read the end of its stream when the member shuts down. */
const SHUTDOWN_MS = 500;
/**
 * Size from which a response waits for its own event-loop iteration before it is converted to JSON, in bytes.
 * Otherwise, one large value with many watchers would block the member.
 */
const YIELD_BYTES = 16_384;

const progressRequest = encodeWatchRequest({ case: "progress" });

export interface WatchQuery {
  readonly prefix: boolean;
  readonly initial: boolean;
  readonly revision?: number | undefined;
  readonly keysOnly: boolean;
  readonly previous: boolean;
}

/** One connection of a watch. It reads from the gRPC methods RangeStream and Watch. */
export class WatchSession {
  readonly #request: RestRequest<WatchQuery>;
  readonly #range: KeyRange;
  readonly #output: EventStream;
  #call: LocalCall | undefined;
  /** The error that ends the stream as soon as the queued events have been sent. */
  #failure: Error | undefined;
  /**
   * The revision of the latest event from the gRPC watch. `#count` is the number of events received for that
   * revision.
   */
  #revision = 0;
  #count = 0;

  constructor(request: RestRequest<WatchQuery>) {
    const { key, query, res, memory } = request;
    this.#request = request;
    this.#range = { key: key || ("\0" as ByteString), rangeEnd: query.prefix ? prefixEnd(key) : EMPTY };
    this.#output = new EventStream(res, memory);
  }

  /**
   * Streams events from `resumeAt`, or from the start that the query selects. Resolves when the client has left or
   * the watch has ended permanently, for example after a compaction. On any other failure it rejects without ending
   * the response.
   */
  async run(resumeAt: Position | undefined): Promise<void> {
    const { req, res, call, clock, operations } = this.#request;
    const heartbeat = clock.every(HEARTBEAT_MS, () => this.#heartbeat());
    call.onCancel(() => {
      this.#fail(new RequestError("watchCanceled"));
      if (!res.writableEnded) res.destroy();
    });
    onShutdown(res, () => {
      this.#call?.request(progressRequest);
      this.#fail(new RequestError("stopped"));
      clock.after(SHUTDOWN_MS, () => res.destroy());
    });
    try {
      let position = await this.#locate(resumeAt);
      if (req.method === "HEAD") return endEventStream(res, {});
      if (position.phase === "initial") position = await this.#sendInitialValues(position);
      await this.#sendChanges(position);
    } catch (error) {
      if (res.destroyed && error instanceof RequestError) return;
      if (!(error instanceof RequestError && error.code === "compacted")) throw error;
      const compactRevision = Math.max(0, operations.node.kv.compactRevision);
      endEventStream(res, { id: ENDED_ID, event: "compacted", data: { compactRevision } });
    } finally {
      heartbeat.cancel();
      this.#call?.cancel();
    }
  }

  /**
   * Authorizes the watch and returns the position at which its stream starts. Throws `compacted` if the store's
   * history does not contain that position.
   */
  async #locate(resumeAt: Position | undefined): Promise<Position> {
    const { operations, query } = this.#request;
    const { node } = operations;
    // After the barrier, this member has every revision that the client can have seen on another member.
    await node.readBarrier();
    await this.#authorize();
    const { currentRevision, compactRevision } = node.kv;
    const revision = query.revision === undefined ? currentRevision : query.revision - 1;
    const position: Position =
      resumeAt ??
      (query.initial ? { phase: "initial", revision, count: 0, from: EMPTY } : afterRevision(revision));
    // A position in the future comes from another history, for example from before the data directory was deleted.
    const isForeign = position.revision > Math.max(currentRevision, revision);
    // A count is reliable only in a revision from which no compaction has removed anything.
    const isCounted = position.phase === "initial" || position.count > 0;
    if (isForeign || position.revision + (isCounted ? 0 : 1) < compactRevision)
      throw new RequestError("compacted");
    return position;
  }

  async #authorize(): Promise<void> {
    await this.#request.operations.authorizeRead(this.#range, this.#request.call, () => undefined);
  }

  async #sendInitialValues(start: InitialPosition): Promise<ChangePosition> {
    const { key, query } = this.#request;
    const { revision } = start;
    const from = query.prefix && start.from !== EMPTY ? ((key + start.from) as ByteString) : this.#range.key;
    const request = encodeRangeRequest(
      createRangeRequest({
        ...this.#range,
        key: from,
        revision,
        serializable: true,
        keysOnly: query.keysOnly,
      }),
    );
    const call = this.#open("/etcdserverpb.KV/RangeStream", request);
    let position = start;
    let skipCount = start.count;
    function* blocksOf(kvs: readonly KeyValue[]): Generator<EventBlock> {
      for (const kv of kvs) {
        if (skipCount-- > 0) continue;
        position = afterInitialKey(position, kv.key.slice(key.length) as ByteString);
        const data: WatchEvent = {
          revision: kv.modRevision,
          ...jsonKeyValue(kv, query.keysOnly),
          initial: true,
        };
        yield { id: formatEventId(position), event: "put", data };
      }
    }
    await this.#forward(call, (message) =>
      this.#output.send(blocksOf(decodeRangeStreamResponse(message).rangeResponse?.kvs ?? [])),
    );
    return afterRevision(revision);
  }

  async #sendChanges(start: ChangePosition): Promise<void> {
    const { previous: prevKv } = this.#request.query;
    const request = {
      ...this.#range,
      startRevision: start.revision + 1,
      prevKv,
      fragment: true,
      progressNotify: false,
      filters: [],
      watchId: 0,
    };
    const call = this.#open("/etcdserverpb.Watch/Watch", encodeWatchRequest({ case: "create", request }));
    await this.#forward(call, (message) => {
      const response = decodeWatchResponse(message);
      return response.canceled
        ? this.#onCanceled(response)
        : this.#output.send(this.#blocksOf(response, start));
    }).catch(async (error: unknown) => {
      // If the call has ended because its credentials are outdated, repeating the check yields the status 401.
      if (error instanceof StatusError) await this.#authorize();
      throw error;
    });
  }

  #open(path: string, request: Buffer): LocalCall {
    if (this.#failure !== undefined) throw this.#failure;
    this.#call?.cancel();
    this.#call = new LocalCall(path, request, this.#request.call, this.#request);
    return this.#call;
  }

  /** Passes each response of a call to `send`, until the call ends. */
  async #forward(call: LocalCall, send: (message: Buffer) => Promise<void>): Promise<void> {
    const { memory, res } = this.#request;
    while ((await call.hasResponse()) && !res.destroyed)
      await call.take(async (message) => {
        if (message.length >= YIELD_BYTES) await memory.responseTurns.next(call);
        if (!call.isCancelled) await send(message);
      });
    if (res.destroyed) throw new RequestError("watchCanceled");
  }

  /**
   * Converts a gRPC watch response to Server-Sent Events, without the events that the client already had at `start`.
   */
  *#blocksOf(
    { created, events, fragment, header }: WatchResponse,
    start: ChangePosition,
  ): Generator<EventBlock> {
    if (created) yield { id: formatEventId(start), event: "ready", data: { revision: start.revision } };
    else if (events.length === 0 && header !== undefined) yield { id: String(header.revision) };
    for (const [at, event] of events.entries()) {
      const revision = event.kv.modRevision;
      this.#count = revision === this.#revision ? this.#count + 1 : 1;
      this.#revision = revision;
      if (revision === start.revision + 1 && this.#count <= start.count) continue;
      const next = events[at + 1];
      const isLast = next === undefined ? !fragment : next.kv.modRevision !== revision;
      const position = isLast
        ? afterRevision(revision)
        : { ...afterRevision(revision - 1), count: this.#count };
      yield changeBlock(formatEventId(position), event, this.#request.query.keysOnly);
    }
  }

  /** Ends the stream after the Watch service has rejected or cancelled its watcher. */
  async #onCanceled({ created, compactRevision, cancelReason }: WatchResponse): Promise<void> {
    if (!created && cancelReason.startsWith("mvcc:")) {
      // One revision is too large. It would be on every reconnect too, so the watch ends permanently.
      const error = new ProblemError(410, "revision-too-large", cancelReason, "start a new watch");
      endEventStream(this.#request.res, {
        id: ENDED_ID,
        event: "problem",
        data: toProblem(error, this.#request.log),
      });
      this.#call?.cancel();
      return;
    }
    if (compactRevision > 0) throw new RequestError("compacted");
    // The reason is only text. If it is about permissions, repeating the check yields the error itself.
    await this.#authorize();
    throw new ProblemError(503, "watch-canceled", cancelReason, "reconnect with the id of the last event");
  }

  #heartbeat(): void {
    const { operations, call } = this.#request;
    this.#output.heartbeat();
    if (this.#call?.queuedMessages === 0) this.#call.request(progressRequest);
    Promise.resolve(operations.credentials.identifyCaller(call)).catch((error: Error) => this.#fail(error));
  }

  #fail(error: Error): void {
    this.#failure ??= error;
    this.#call?.end(error);
  }
}

function changeBlock(id: string, { type, kv, prevKv }: Event, keysOnly: boolean): EventBlock {
  const isPut = type === eventType.put;
  const data: WatchEvent = {
    revision: kv.modRevision,
    ...(isPut ? jsonKeyValue(kv, keysOnly) : jsonKey(kv.key)),
    ...(prevKv === undefined ? {} : { previous: jsonKeyValue(prevKv, keysOnly) }),
  };
  return { id, event: isPut ? "put" : "delete", data };
}
