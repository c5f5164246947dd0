import { encodeSnapshotResponse } from "../../../../codec/index.ts";
import { yieldToEventLoop } from "../../../../lib/clock.ts";
import { grpcCode, StatusError } from "../../../../lib/errors.ts";
import { digestBytes } from "../../../../lib/hash/sha256.ts";
import { limits } from "../../../../lib/limits.ts";
import type { Caller } from "../../../auth/index.ts";
import { encodeBackup } from "../../../backup-format/index.ts";
import { type BackupMetadata, clusterVersionText } from "../../../state/index.ts";
import type { MethodHandler, ServerStream } from "../../transport/transport.ts";
import { PRODUCT_VERSION } from "../../version.ts";
import type { ServiceContext } from "../shared/service-context.ts";
import { roomOf } from "../shared/wait-writable.ts";
import { BackupBuffer } from "./backup-buffer.ts";

/**
 * Maintenance.Snapshot (semantics-cluster-maintenance-auth B1): the applied state of this member as the database file of an
 * etcd, its SHA-256 in a message of its own at the end. It is read as the peer takes it, or into a file where the peer is slow,
 * so a state of any size costs little memory, and writes and compactions go on meanwhile. No leader is needed: it saves what a
 * member has when its cluster is lost.
 */
export function createSnapshotStream(context: ServiceContext): MethodHandler {
  let running = 0;

  const serve = async (stream: ServerStream): Promise<void> => {
    context.guard.checkPreconditions(stream.context, true);
    if (running >= limits.backupsMax) {
      throw new StatusError(
        grpcCode.resourceExhausted,
        `etcdserver: ${running} snapshots are being sent already, try again when one has ended`,
      );
    }
    running++;
    try {
      await sendSnapshot(stream, context);
    } finally {
      running--;
    }
  };

  return {
    kind: "serverStream",
    handle: (_bytes, stream) => {
      serve(stream).then(
        () => stream.end(),
        (error: Error) => stream.end(error),
      );
    },
  };
}

async function sendSnapshot(stream: ServerStream, context: ServiceContext): Promise<void> {
  const { node, clock, log, backupSpace } = context;
  const assertStillRoot = rootCheck(stream, context);
  const startMs = clock.nowMs();
  const { metadata, state } = node.openView();
  const version = clusterVersionText(node.clusterVersion);
  const note: BackupMetadata = {
    storageVersion: version,
    productVersion: PRODUCT_VERSION,
    takenAtMs: Math.floor(clock.wallMs()),
    memberName: node.name,
  };
  const { clusterId, memberId } = node;
  const facts = { index: metadata.index, to: stream.context.peer };
  log.info("sending a backup", facts);
  const room = roomOf(stream);
  let sentBytes = 0;
  const header = { clusterId, memberId, metadata };
  // The size of the whole is known before anything is read.
  const { sizeBytes, pieces } = encodeBackup({ header, state, note }, () => yieldToEventLoop(clock));
  const buffer = new BackupBuffer(async () => backupSpace?.open(sizeBytes), clock);
  const filled = buffer.fill(pieces).finally(() => state.close());
  stream.context.onCancel(() => buffer.close());
  try {
    for await (const { blob, isLast } of blobs(buffer.read())) {
      await assertStillRoot();
      if (stream.context.isCancelled) return;
      sentBytes += blob.length;
      const message = { header: undefined, remainingBytes: sizeBytes - sentBytes, blob, version };
      if (stream.send(encodeSnapshotResponse(message)) || isLast) continue;
      await withinStall(room.wait(), clock);
    }
    log.info("sent a backup", {
      ...facts,
      sizeBytes,
      tookMs: Math.round(clock.nowMs() - startMs),
    });
  } catch (error) {
    log.warn("a backup ended early", { ...facts, sentBytes, error });
    throw error;
  } finally {
    buffer.close();
    await filled;
    await buffer.release();
  }
}

/**
 * A slow reader can draw a backup out for days, and may lose the role meanwhile. Who calls is found out once: a backup may take
 * longer than its token lives.
 */
function rootCheck(stream: ServerStream, { node, credentials }: ServiceContext): () => Promise<void> {
  let caller: Caller | undefined;
  return async () => {
    caller ??= await credentials.identifyCaller(stream.context);
    node.authorizer.assertRoot(caller);
  };
}

/** The pieces cut anew into messages of backupMessageBytes; the digest at the end is the last one, alone. */
async function* blobs(
  pieces: AsyncIterable<Uint8Array>,
): AsyncGenerator<{ readonly blob: Buffer; readonly isLast: boolean }> {
  let gathered: Buffer = Buffer.alloc(0);
  for await (const piece of pieces) {
    gathered =
      gathered.length === 0
        ? Buffer.from(piece.buffer, piece.byteOffset, piece.length)
        : Buffer.concat([gathered, piece]);
    while (gathered.length >= limits.backupMessageBytes + digestBytes) {
      yield { blob: gathered.subarray(0, limits.backupMessageBytes), isLast: false };
      gathered = gathered.subarray(limits.backupMessageBytes);
    }
  }
  yield { blob: gathered.subarray(0, -digestBytes), isLast: false };
  yield { blob: gathered.subarray(-digestBytes), isLast: true };
}

/** Throws StatusError when `wait` takes longer than backupStallMsMax. */
async function withinStall(wait: Promise<void>, clock: ServiceContext["clock"]): Promise<void> {
  await new Promise<void>((resolve, reject) => {
    const timer = clock.after(limits.backupStallMsMax, () => {
      const seconds = limits.backupStallMsMax / 1_000;
      reject(
        new StatusError(
          grpcCode.aborted,
          `etcdserver: the snapshot was not read for ${seconds} s and is given up`,
        ),
      );
    });
    wait.then(() => {
      timer.cancel();
      resolve();
    });
  });
}
