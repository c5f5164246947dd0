/**
 * A member's side of Raft's InstallSnapshot exchange. It connects the state machine and the snapshot files to
 * the peer transport, which moves the bytes.
 */

import { AssertionError } from "../../../lib/assert.ts";
import { DecodeError } from "../../../lib/errors.ts";
import type { Message, SnapshotMetadata } from "../../raft/index.ts";
import type { MemberNode } from "../node.ts";
import { assertReceivable, snapshotSizeCheck } from "../store-capacity.ts";
import { IncomingSnapshot } from "./incoming-snapshot.ts";
import { validateChunks } from "./validate-chunks.ts";

/**
 * The disk engine writes a received snapshot three times before it frees the old data: as a file, and in two key spaces.
 * A full disk during the installation would stop the member at every start, so the space must be free beforehand.
 */
const DISK_ENGINE_COPIES = 3;

/**
 * Sends, receives and installs snapshots for members that are too far behind to catch up from the log (Raft
 * paper, section 7).
 *
 * The leader sends its current applied state. The follower saves it to a durable file and then notifies Raft.
 * If Raft accepts the snapshot, the file is loaded. Otherwise the file stays until it is cleaned up with
 * other old snapshots.
 */
export class SnapshotTransfer {
  readonly #node: MemberNode;
  #incoming: IncomingSnapshot | undefined;

  constructor(node: MemberNode) {
    this.#node = node;
  }

  /**
   * Starts to send a snapshot of the state machine's current state to a follower. This snapshot may be newer
   * than the one that Raft asked to send.
   */
  send(message: Message): void {
    const { state, log, network } = this.#node;
    const metadata = state.position;
    const snapshot = state.openSnapshot();
    log.info("sending a snapshot", { to: message.to.toString(16), index: metadata.index });
    const sent = { ...message, snapshot: { metadata, data: new Uint8Array(0) } };
    network.sendSnapshot(sent, snapshot, state.contentBytes);
  }

  /**
   * Saves a snapshot that arrives from the leader to a file, unless this member does not need it. Then passes
   * the leader's snapshot message to Raft. Rejects without passing it on if, for example, the message is
   * invalid or a needed snapshot cannot be saved.
   */
  async receive(message: Message, chunks: AsyncIterable<Uint8Array>, contentBytes = 0): Promise<void> {
    const { raft, raftLoop, snapshots, log } = this.#node;
    const metadata = message.snapshot?.metadata;
    if (metadata === undefined) throw new Error("snapshot message has no snapshot metadata");
    const reason = raft.validateMessage(message);
    if (reason !== undefined) throw new DecodeError(`invalid snapshot message: ${reason}`);
    const isNeeded = (): boolean => metadata.index > raft.committed && message.term >= raft.term;
    if (isNeeded()) {
      const incoming = await this.#beginReceiving(message.term, isNeeded);
      try {
        const checkSize = snapshotSizeCheck((sizeBytes) => this.#assertFits(sizeBytes));
        const needed = validateChunks(incoming.chunks(chunks), checkSize);
        const copies = this.#node.durable === undefined ? 1 : DISK_ENGINE_COPIES;
        const sizeBytes = await snapshots.write(metadata, needed, copies * contentBytes);
        log.info("received a snapshot", {
          from: message.from.toString(16),
          index: metadata.index,
          sizeBytes,
        });
      } catch (error) {
        if (isNeeded() || error instanceof AssertionError) {
          const from = message.from.toString(16);
          log.warn("failed to save incoming database snapshot", { from, index: metadata.index, error });
          throw error;
        }
      } finally {
        this.#incoming = undefined;
        incoming.end();
      }
    }
    // If the snapshot is not needed, Raft only responds with this member's progress.
    raftLoop.receive([message]);
  }

  #assertFits(sizeBytes: number): void {
    if (this.#node.durable === undefined) assertReceivable(sizeBytes, this.#node.settings.memory);
  }

  /**
   * Starts to receive a snapshot. Only one is received at a time. A snapshot from a later term cancels the
   * current one, whose sender may have gone silent. Any other concurrent snapshot is rejected with an error.
   */
  async #beginReceiving(term: number, isNeeded: () => boolean): Promise<IncomingSnapshot> {
    while (this.#incoming !== undefined) {
      if (this.#incoming.term >= term) throw new Error("another snapshot is being received");
      await this.#incoming.cancel();
    }
    this.#incoming = new IncomingSnapshot(term, isNeeded);
    return this.#incoming;
  }

  /**
   * Installs a snapshot from the leader after Raft has accepted it. First records the snapshot durably in the
   * write-ahead log, then replaces the state machine's contents atomically. This member takes no snapshot of
   * its own meanwhile. The removal of older log segments and snapshot files is started but not awaited.
   *
   * The memory engine cannot hold two states, so it frees the old keys first and serves no reads until the new ones
   * are loaded. A member that crashes meanwhile loads the snapshot when it restarts.
   */
  async install(metadata: SnapshotMetadata): Promise<void> {
    const { snapshotter, snapshots, wal, state, durable, watchHub, log } = this.#node;
    await snapshotter.pauseFor(async () => {
      await wal.appendSnapshotRecord(metadata);
      const restore = state.beginRestore();
      const { chunks } = await snapshots.open(metadata);
      if (durable === undefined) {
        state.release();
        watchHub.storeReleased();
      }
      log.info("applySnapshot: opened snapshot backend", { index: metadata.index });
      for await (const chunk of chunks) await restore.load(chunk);
      await restore.prepare();
      restore.finish(metadata);
      this.#node.snapshotInstalled();
      // The state must be durable before the file is removed. Until then, a restart loads the file again.
      await durable?.sync();
      wal.release(metadata.index);
      log.info("applied snapshot", { index: metadata.index, term: metadata.term });
    });
    snapshotter.removeBefore(metadata.index);
  }
}
