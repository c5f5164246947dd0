/** Implements the `metastorepb.Archive` service: it sends the events of an `ArchiveReader` to a caller with the root role. */

import {
  encodeFollowResponse,
  encodeHeaderOnlyResponse,
  type FollowRequest,
  type FollowResponse,
} from "../../../../codec/index.ts";
import { grpcCode, StatusError } from "../../../../lib/errors.ts";
import type { ArchiveBase, ArchiveReader } from "../../../node/index.ts";
import type { Handlers } from "../../dispatch/rpc-table.ts";
import { headerAt } from "../../response-header.ts";
import type { ServerStream } from "../../transport/transport.ts";
import type { ServiceContext } from "../shared/service-context.ts";
import { createWritableWaiter, type WritableWaiter } from "../shared/wait-writable.ts";
import { BackupBuffer } from "./backup-buffer.ts";
import { rootCheck, withStallTimeout } from "./snapshot-stream.ts";

export function createArchiveService(context: ServiceContext): Handlers<"metastorepb.Archive"> {
  const seen = context.operations.metrics.gauge(
    "metastore_archiver_seen_timestamp_seconds",
    "Unix time at which an archiver last reported an up-to-date archive to this member, in seconds, or 0 if none has since startup.",
  );
  return {
    Archived: () => {
      const { node, clock } = context;
      seen.value = clock.wallMs() / 1e3;
      return encodeHeaderOnlyResponse({ header: headerAt(node.kv.currentRevision, node) });
    },
    Follow: (request, stream) => {
      const following = follow(request, stream, context).catch((error: Error) => {
        // Ending the call would make a stopping member wait until the client has read the queued messages. The
        // transport resets a call that has not ended.
        if (!context.node.archiveFeed.isStopped || stream.queuedBytes === 0) stream.end(error);
      });
      stream.context.holdUntil?.(following);
    },
  };
}

async function follow(request: FollowRequest, stream: ServerStream, context: ServiceContext): Promise<never> {
  const reader = context.node.archiveFeed.open(request);
  const sender = new EventSender(reader, stream, context);
  const to = stream.context.peer;
  stream.context.onCancel(() => reader.fail(new StatusError(grpcCode.canceled, "the client has left")));
  try {
    const base = await reader.begin();
    stream.context.audit?.writeStart();
    context.log.info("started an archive stream", {
      to,
      index: reader.sentIndex,
      hasBase: base !== undefined,
    });
    if (base !== undefined) await sendBase(base, sender, context);
    for (;;) await sender.send(await reader.next());
  } catch (error) {
    context.log.info("ended an archive stream", { to, reason: (error as Error).message });
    throw error;
  } finally {
    await reader.close();
  }
}

async function sendBase(
  base: ArchiveBase,
  sender: EventSender,
  { node, clock, spillFiles }: ServiceContext,
): Promise<void> {
  const isUrgent = (): boolean => node.writeThrottle.isCompactionUrgent;
  let isDelayingCompaction = false;
  const openFile = async () => {
    const file = await spillFiles?.open(base.start.sizeBytes);
    isDelayingCompaction = file === undefined;
    return file;
  };
  async function* sliced(): AsyncGenerator<Uint8Array> {
    for await (const piece of base.bytes) {
      yield piece;
      await clock.timeSlices.next();
    }
  }
  const buffer = new BackupBuffer(openFile, { clock, isUrgent });
  const filled = buffer.fill(sliced()).finally(() => {
    isDelayingCompaction = false;
    base.close();
  });
  // Writes near the quota would wait for the reader.
  const monitor = clock.every(node.settings.heartbeatIntervalMs, () => {
    if (isDelayingCompaction && node.writeThrottle.isSpaceAwaited)
      sender.fail(
        new StatusError(
          grpcCode.unavailable,
          "etcdserver: the archive's base was aborted, because it delays a compaction and there is no disk space to buffer it",
        ),
      );
  });
  try {
    await sender.send({ kind: "baseStart", ...base.start });
    let sizeBytes = 0;
    for await (const data of buffer.read()) {
      sizeBytes += data.length;
      await sender.send({ kind: "baseData", data });
    }
    await sender.send({ kind: "baseEnd", sizeBytes });
  } finally {
    monitor.cancel();
    buffer.close();
    await filled;
    buffer.release();
  }
}

/** Sends events with backpressure, and checks before each that the caller may still have it. */
class EventSender {
  readonly #reader: ArchiveReader;
  readonly #stream: ServerStream;
  readonly #context: ServiceContext;
  readonly #assertRoot: () => Promise<void>;
  readonly #writable: WritableWaiter;

  constructor(reader: ArchiveReader, stream: ServerStream, context: ServiceContext) {
    this.#reader = reader;
    this.#stream = stream;
    this.#context = context;
    this.#assertRoot = rootCheck(stream, context);
    this.#writable = createWritableWaiter(stream);
    void reader.failed.then(() => this.#writable.wake());
  }

  fail(error: Error): void {
    this.#reader.fail(error);
  }

  async send(event: FollowResponse): Promise<void> {
    // The event's entries are already applied, so one that enables authentication or revokes the role is not sent.
    await this.#assertRoot();
    this.#reader.assertServing();
    if (!this.#stream.send(encodeFollowResponse(event)))
      await withStallTimeout(this.#writable.untilWritable(), this.#context.clock);
  }
}
