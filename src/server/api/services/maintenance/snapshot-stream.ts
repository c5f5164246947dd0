/**
 * Implements the Snapshot RPC, which streams a backup of this member's data in the format of an etcd database
 * file. Without the `hasleader` header it needs no leader, so it works even after the cluster has lost quorum.
 *
 * The member itself decides whether its data is current and trustworthy. A client cannot find that out with another
 * call, because a load balancer may send each call to a different member.
 */

import { encodeInto, writeSnapshotResponse } from "../../../../codec/index.ts";
import type { Span } from "../../../../history/change-files/index.ts";
import { corruptSourceText, grpcCode, RequestError, StatusError } from "../../../../lib/errors.ts";
import { limits } from "../../../../lib/limits.ts";
import { PRODUCT_VERSION } from "../../../../lib/version.ts";
import type { Caller } from "../../../auth/index.ts";
import { backupLayoutOf, encodeBackup } from "../../../backup-format/index.ts";
import { type ChangeLog, copyFiles, restoredSpanOf } from "../../../change-log/index.ts";
import { allocateReusable, releaseForReuse } from "../../../util/reusable-buffers.ts";
import { digestBytes } from "../../../util/sha256.ts";
import type { Handlers } from "../../dispatch/rpc-table.ts";
import { headerAt } from "../../response-header.ts";
import type { ServerStream } from "../../transport/transport.ts";
import type { ServiceContext } from "../shared/service-context.ts";
import { createWritableWaiter } from "../shared/wait-writable.ts";
import { BackupBuffer } from "./backup-buffer.ts";

/** An upper bound on the size of a message without its data. */
const MESSAGE_OVERHEAD_BYTES = 256;

/** Creates the handler of Maintenance.Snapshot. At most `limits.backupsMax` backups run concurrently. */
export function createSnapshotStream(
  context: ServiceContext,
): Handlers<"etcdserverpb.Maintenance">["Snapshot"] {
  let running = 0;

  const serve = async (stream: ServerStream): Promise<void> => {
    if (stream.context.metadata.get("hasleader") === "true") {
      await context.node.reads.waitForReadIndex().catch(() => {
        throw new RequestError("noLeader");
      });
      if (stream.context.isCancelled) return;
    }
    assertNotCorrupt(context);
    if (running >= limits.backupsMax) {
      throw new StatusError(
        grpcCode.resourceExhausted,
        `etcdserver: ${running} snapshots are already in progress; retry when one has finished`,
      );
    }
    running++;
    try {
      await sendSnapshot(stream, context);
    } finally {
      running--;
    }
  };

  return (_request, stream) => {
    serve(stream).then(
      () => stream.end(),
      (error: Error) => stream.end(error),
    );
  };
}

function assertNotCorrupt({ node }: ServiceContext): void {
  if (node.state.alarms.isSuspect(node.memberId))
    throw new StatusError(grpcCode.unavailable, corruptSourceText);
}

async function sendSnapshot(stream: ServerStream, context: ServiceContext): Promise<void> {
  const { node, clock, log, spillFiles } = context;
  const assertStillRoot = rootCheck(stream, context);
  const startMs = clock.nowMs();
  const metadata = node.state.position;
  const firstHeader = headerAt(node.kv.currentRevision, node);
  const state = node.state.openView();
  const version = backupLayoutOf(node.clusterVersion).etcdVersion;
  const note = {
    productVersion: PRODUCT_VERSION,
    takenAtMs: Math.floor(clock.wallMs()),
    memberName: node.name,
  };
  const { clusterId, memberId } = node;
  const logFields = { index: metadata.index, to: stream.context.peer };
  log.info("sending a backup", logFields);
  const writable = createWritableWaiter(stream);
  let sentBytes = 0;
  const header = { clusterId, memberId, metadata };
  const isUrgent = (): boolean => node.writeThrottle.isCompactionUrgent;
  const history = {
    commitTimes: node.state.commitTimes.encode(),
    excluded: node.changeLog.options.settings.excluded,
    files: restoredFiles(node.changeLog, restoredSpanOf(node.state)),
  };
  // Apart from the appendix, the backup's size is known before any data is read.
  const { sizeBytes, pieces } = encodeBackup({ header, state, note, history }, () =>
    clock.timeSlices.next(isUrgent() ? 1 : 0),
  );
  const buffer = new BackupBuffer(async () => spillFiles?.open(sizeBytes), { clock, isUrgent });
  const filled = buffer.fill(pieces).finally(() => state.close());
  stream.context.onCancel(() => buffer.close());
  try {
    for await (const { blob, isLast } of blobs(buffer.read())) {
      await assertStillRoot();
      if (stream.context.isCancelled) return;
      assertNotCorrupt(context);
      const responseHeader = sentBytes === 0 ? firstHeader : undefined;
      sentBytes += blob.length;
      const remainingBytes = isLast ? 0 : Math.max(sizeBytes - sentBytes, digestBytes);
      const message = { header: responseHeader, remainingBytes, blob, version };
      const encoded = allocateReusable(blob.length + MESSAGE_OVERHEAD_BYTES);
      if (stream.send(encoded.subarray(0, encodeInto(encoded, 0, writeSnapshotResponse, message))) || isLast)
        continue;
      await withStallTimeout(writable.untilWritable(), clock);
    }
    log.info("sent a backup", {
      ...logFields,
      sizeBytes,
      tookMs: Math.round(clock.nowMs() - startMs),
    });
  } catch (error) {
    log.warn("sending a backup failed", { ...logFields, sentBytes, error });
    throw error;
  } finally {
    buffer.close();
    await filled;
    buffer.release();
  }
}

async function* restoredFiles(changeLog: ChangeLog, span: Span | undefined): AsyncGenerator<Uint8Array[]> {
  if (span === undefined) return;
  await changeLog.waitUntilSaved();
  yield* copyFiles(changeLog.directory, span);
}

/**
 * Returns a function that throws if the user who is downloading a backup no longer has the root role. The
 * user's auth token is verified only once, because it may expire during a long download.
 */
export function rootCheck(stream: ServerStream, { node, credentials }: ServiceContext): () => Promise<void> {
  let caller: Caller | undefined;
  return async () => {
    caller ??= await credentials.identifyCaller(stream.context);
    credentials.assertNotLockedOut(stream.context);
    node.authorizer.assertRoot(caller);
  };
}

/**
 * Splits the backup data into message payloads of at most `limits.backupMessageBytes` each. The SHA-256
 * digest at the end of the backup always gets a message of its own. A payload is valid only until the next one is requested.
 */
async function* blobs(
  pieces: AsyncIterable<Uint8Array>,
): AsyncGenerator<{ readonly blob: Buffer; readonly isLast: boolean }> {
  const { backupMessageBytes } = limits;
  const pending = Buffer.allocUnsafeSlow(backupMessageBytes + digestBytes);
  let filled = 0;
  for await (const piece of pieces) {
    for (let at = 0; at < piece.length;) {
      const part = piece.subarray(at, at + pending.length - filled);
      pending.set(part, filled);
      at += part.length;
      filled += part.length;
      if (filled < pending.length) continue;
      yield { blob: pending.subarray(0, backupMessageBytes), isLast: false };
      filled = pending.copy(pending, 0, backupMessageBytes);
    }
    releaseForReuse(piece);
  }
  yield { blob: pending.subarray(0, filled - digestBytes), isLast: false };
  yield { blob: pending.subarray(filled - digestBytes, filled), isLast: true };
}

/**
 * Waits for a client that is downloading a backup to accept more data. Throws StatusError if the wait exceeds
 * `limits.backupStallMsMax`.
 */
export async function withStallTimeout(wait: Promise<void>, clock: ServiceContext["clock"]): Promise<void> {
  await new Promise<void>((resolve, reject) => {
    const timer = clock.after(limits.backupStallMsMax, () => {
      const seconds = limits.backupStallMsMax / 1_000;
      reject(
        new StatusError(
          grpcCode.aborted,
          `etcdserver: snapshot aborted after waiting ${seconds} s for the client to read`,
        ),
      );
    });
    wait.then(() => {
      timer.cancel();
      resolve();
    });
  });
}
