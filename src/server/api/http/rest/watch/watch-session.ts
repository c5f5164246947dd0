/** Serves one connection of `GET /v1/watch`: finds where to start, then sends the initial values and the changes. */

import {
  createRangeRequest,
  type Event,
  eventType,
  type KeyValue,
  type RangeResponse,
} from "../../../../../codec/index.ts";
import type { WatchEvent } from "../../../../../lib/api/rest-types.ts";
import { type ByteString, EMPTY, prefixEnd } from "../../../../../lib/bytes.ts";
import { type GrpcCode, grpcCode, RequestError, StatusError } from "../../../../../lib/errors.ts";
import { silentLogger } from "../../../../../lib/logger.ts";
import { findDiscontinuity } from "../../../../../lib/timeline.ts";
import type { KeyRange } from "../../../../auth/index.ts";
import type { WatchDelivery } from "../../../../mvcc/index.ts";
import { type RpcPath, rpcByPath } from "../../../dispatch/rpc-table.ts";
import { sendChunks } from "../../../services/kv/range-stream.ts";
import { bytesOfKvs, isLong } from "../../../services/shared/chunked-encoder.ts";
import { batchEnd, sizeOf } from "../../../services/watch/watch-response.ts";
import { WatchCall } from "../../../services/watch/watch-service.ts";
import { toStatus } from "../../../transport/status.ts";
import { onShutdown } from "../../io/in-flight-responses.ts";
import { ProblemError, toProblem } from "../problem.ts";
import { recordAs } from "../rest-call.ts";
import type { RestRequest } from "../route.ts";
import { jsonKey, jsonKeyValue } from "../schemas.ts";
import { DeliveryQueue } from "./delivery-queue.ts";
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

/** Interval at which a stream sends a heartbeat, advances its event id and verifies its token again. */
const HEARTBEAT_MS = 10_000;
/** Time that a client gets to read the end of its stream when the member shuts down. */
const SHUTDOWN_MS = 500;
/**
 * Size from which a response waits for its own event-loop iteration before it is converted to JSON, in bytes.
 * Otherwise, one large value with many watchers would block the member.
 */
const YIELD_BYTES = 16_384;

const rangeRpc = "/etcdserverpb.KV/RangeStream";
const watchRpc = "/etcdserverpb.Watch/Watch";

export interface WatchQuery {
  readonly prefix: boolean;
  readonly initial: boolean;
  readonly revision?: number | undefined;
  readonly keysOnly: boolean;
  readonly previous: boolean;
}

/** One connection of a watch. The metrics and the audit log show it as calls of RangeStream and Watch. */
export class WatchSession {
  readonly #request: RestRequest<WatchQuery>;
  readonly #range: KeyRange;
  readonly #output: EventStream;
  readonly #queue: DeliveryQueue;
  #watch: WatchCall | undefined;
  /** Reports the end of the current gRPC call to the metrics, and to the audit log and traces. */
  #endCall: ((code: GrpcCode, recordedCode?: GrpcCode) => void) | undefined;
  /** The error that ends the stream as soon as the queued events have been sent. */
  #failure: Error | undefined;
  /** The revision of the latest change. `#count` is the number of changes received for that revision. */
  #revision = 0;
  #count = 0;
  /** The revision since which the user may read the range, as of the last check of the permission. */
  #grantRevision = 0;

  constructor(request: RestRequest<WatchQuery>) {
    const { key, query, res, call, memory } = request;
    this.#request = request;
    this.#range = { key: key || ("\0" as ByteString), rangeEnd: query.prefix ? prefixEnd(key) : EMPTY };
    this.#output = new EventStream(res, memory);
    this.#queue = new DeliveryQueue(call, memory.responses);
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
    operations.credentials.endOnRevocation(call, (error) => this.#fail(error));
    onShutdown(res, () => {
      if (this.#queue.acceptsRequests) this.#requestProgress();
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
      const data = { compactRevision: this.#compactRevision };
      endEventStream(res, { id: ENDED_ID, event: "compacted", data });
    } finally {
      heartbeat.cancel();
    }
  }

  /**
   * Authorizes the watch and returns the position at which its stream starts. Throws `compacted` if the store's
   * timeline does not contain that position.
   */
  async #locate(resumeAt: Position | undefined): Promise<Position> {
    const { operations, query } = this.#request;
    const { node } = operations;
    // After the barrier, this member has every revision that the client can have seen on another member.
    await node.reads.waitForReadIndex();
    await this.#authorize();
    const { currentRevision } = node.kv;
    const revision = query.revision === undefined ? currentRevision : query.revision - 1;
    const position: Position =
      resumeAt ??
      (query.initial ? { phase: "initial", revision, count: 0, from: EMPTY } : afterRevision(revision));
    const seen = { clusterId: 0, timelineId: position.timelineId, revision: position.revision };
    const now = {
      clusterId: 0,
      timelineId: node.state.timelines.id,
      revision: Math.max(currentRevision, revision),
    };
    const isForeign = findDiscontinuity(seen, now) !== undefined;
    // A count is reliable only in a revision from which no compaction has removed anything.
    const isCounted = position.phase === "initial" || position.count > 0;
    if (isForeign || position.revision + (isCounted ? 0 : 1) < this.#compactRevision)
      throw new RequestError("compacted");
    return position;
  }

  async #authorize(): Promise<void> {
    this.#grantRevision = await this.#request.operations.grantRevisionOf(this.#range, this.#request.call);
  }

  /** The revision at which the range is compacted, or looks compacted to the user. */
  get #compactRevision(): number {
    return Math.max(this.#grantRevision, this.#request.operations.node.kv.compactRevision);
  }

  async #sendInitialValues(start: InitialPosition): Promise<ChangePosition> {
    const { key, query, call, operations, memory } = this.#request;
    const { revision } = start;
    const from = query.prefix && start.from !== EMPTY ? ((key + start.from) as ByteString) : this.#range.key;
    const request = createRangeRequest({
      ...this.#range,
      key: from,
      revision,
      serializable: true,
      keysOnly: query.keysOnly,
    });
    let position = start;
    let skipCount = start.count;
    const timelineId = operations.node.state.timelines.id;
    function* blocksOf(kvs: readonly KeyValue[]): Generator<EventBlock> {
      for (const kv of kvs) {
        if (skipCount-- > 0) continue;
        position = afterInitialKey(position, kv.key.slice(key.length) as ByteString);
        const data: WatchEvent = {
          revision: kv.modRevision,
          ...jsonKeyValue(kv, query.keysOnly),
          initial: true,
        };
        yield { id: formatEventId(position, timelineId), event: "put", data };
      }
    }
    const trySend = async ({ kvs }: RangeResponse): Promise<number | undefined> => {
      this.#assertOpen();
      const { responses } = memory;
      const bytes = bytesOfKvs(kvs);
      if (isLong(kvs) ? responses.isFull : !responses.admits(bytes, call.account?.unreadBytes))
        return undefined;
      call.account?.addUnread(bytes);
      await this.#send(rangeRpc, bytes, blocksOf(kvs)).finally(() => call.account?.addUnread(-bytes));
      return bytes;
    };
    await this.#runAs(rangeRpc, grpcCode.ok, async () => {
      await operations.guard.admit(rpcByPath[rangeRpc], call);
      call.audit?.setRequest(request);
      await sendChunks(request, call, { trySend }, this.#request);
      this.#assertOpen();
    });
    return afterRevision(revision);
  }

  async #sendChanges(start: ChangePosition): Promise<void> {
    try {
      await this.#onCanceled(
        await this.#runAs(watchRpc, grpcCode.canceled, () => this.#forwardChanges(start)),
      );
    } catch (error) {
      // If the call has ended because its credentials are outdated, repeating the check yields the status 401.
      if (error instanceof StatusError) await this.#authorize();
      throw error;
    }
  }

  /** Creates the watcher and sends its events. Resolves with the response that cancels it. */
  async #forwardChanges(start: ChangePosition): Promise<WatchDelivery> {
    const { query, operations } = this.#request;
    const queue = this.#queue;
    const watch = new WatchCall(queue, (onWritable) => Object.assign(queue, { onWritable }), operations);
    this.#watch = watch;
    const request = {
      ...this.#range,
      startRevision: start.revision + 1,
      prevKv: query.previous,
      fragment: true,
      // The notification at a compaction advances the event id, so that an idle stream can still resume.
      progressNotify: true,
      filters: [],
      watchId: 0,
    };
    try {
      watch.open();
      watch.receive({ case: "create", request });
      for (;;) {
        const cancellation = await queue.take((delivery) => this.#sendDelivery(delivery, start));
        if (cancellation !== undefined) return cancellation;
      }
    } finally {
      watch.close();
      queue.clear();
    }
  }

  /** Sends a response in batches of events, or returns it if it cancels the watcher. */
  async #sendDelivery(delivery: WatchDelivery, start: ChangePosition): Promise<WatchDelivery | undefined> {
    const { canceled, created, revision, events } = delivery;
    if (canceled) {
      this.#request.observer.sent(watchRpc, 0);
      return delivery;
    }
    if (created) {
      const data = { revision: start.revision };
      await this.#send(watchRpc, 0, [{ id: this.#idOf(start), event: "ready", data }]);
    } else if (events.length === 0)
      await this.#send(watchRpc, 0, [{ id: this.#idOf(afterRevision(revision)) }]);
    for (let from = 0; from < events.length;) {
      const end = batchEnd(events, from);
      await this.#send(watchRpc, sizeOf(events.slice(from, end)), this.#blocksOf(delivery, from, end, start));
      from = end;
    }
    return undefined;
  }

  /** Runs `work` as a call of a gRPC method, which ends with `successCode` unless `work` fails. */
  async #runAs<T>(path: RpcPath, successCode: GrpcCode, work: () => Promise<T>): Promise<T> {
    this.#assertOpen();
    const { observer, call, clock } = this.#request;
    const { audit } = call;
    const startMs = clock.nowMs();
    observer.started(path, call.metadata);
    observer.received(path, this.#range.key.length + this.#range.rangeEnd.length);
    const endRecord = recordAs(path, this.#request);
    this.#endCall = (code, recordedCode = code) => {
      this.#endCall = undefined;
      observer.handled(path, code, clock.nowMs() - startMs);
      endRecord(recordedCode);
    };
    try {
      const result = await work();
      this.#endCall?.(successCode);
      return result;
    } catch (error) {
      this.#endCall?.(toStatus(error, silentLogger).code);
      throw error;
    } finally {
      call.audit = audit;
    }
  }

  /** Sends the events of one response, whose estimated size is `bytes`. Rejects if the client has left. */
  async #send(path: RpcPath, bytes: number, blocks: Iterable<EventBlock>): Promise<void> {
    const { observer, memory, call, res } = this.#request;
    observer.sent(path, bytes);
    if (bytes >= YIELD_BYTES) await memory.responseTurns.next(call);
    if (!res.destroyed) await this.#output.send(blocks);
    if (res.destroyed) throw new RequestError("watchCanceled");
  }

  #idOf(position: Position): string {
    return formatEventId(position, this.#request.operations.node.state.timelines.id);
  }

  #assertOpen(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Converts the events [from, end) of a response, without those that the client already had at `start`. */
  *#blocksOf(
    { events }: WatchDelivery,
    from: number,
    end: number,
    start: ChangePosition,
  ): Generator<EventBlock> {
    for (let at = from; at < end; at++) {
      const { event } = events[at]!;
      const revision = event.kv.modRevision;
      this.#count = revision === this.#revision ? this.#count + 1 : 1;
      this.#revision = revision;
      if (revision === start.revision + 1 && this.#count <= start.count) continue;
      const isLast = events[at + 1]?.event.kv.modRevision !== revision;
      const position = isLast
        ? afterRevision(revision)
        : { ...afterRevision(revision - 1), count: this.#count };
      yield changeBlock(this.#idOf(position), event, this.#request.query.keysOnly);
    }
  }

  /** Ends the stream after the Watch service has rejected or cancelled its watcher. */
  async #onCanceled({ created, compactRevision, cancelReason }: WatchDelivery): Promise<void> {
    if (!created && cancelReason.startsWith("mvcc:")) {
      // One revision is too large. It would be on every reconnect too, so the watch ends permanently.
      const error = new ProblemError(410, "revision-too-large", cancelReason, "start a new watch");
      endEventStream(this.#request.res, {
        id: ENDED_ID,
        event: "problem",
        data: toProblem(error, this.#request.log),
      });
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
    if (this.#queue.isIdle) this.#requestProgress();
    Promise.resolve(operations.credentials.identifyCaller(call)).catch((error: Error) => this.#fail(error));
  }

  #requestProgress(): void {
    if (this.#watch === undefined) return;
    this.#request.observer.received(watchRpc, 0);
    this.#watch.receive({ case: "progress" });
  }

  #fail(error: Error): void {
    this.#failure ??= error;
    this.#queue.end(error);
    // The audit record of the REST request reports why the session has stopped.
    this.#endCall?.(toStatus(error, silentLogger).code, grpcCode.canceled);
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
