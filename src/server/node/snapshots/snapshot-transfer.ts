/**
 * A member's side of Raft's InstallSnapshot exchange. It connects the state machine and the snapshot files to
 * the peer transport, which moves the bytes.
 */

import { AssertionError } from "../../../lib/assert.ts";
import { DecodeError } from "../../../lib/errors.ts";
import type { Logger } from "../../../lib/logger.ts";
import type { Message, SnapshotMetadata } from "../../raft/index.ts";
import type { StateMachine } from "../../state/index.ts";
import type { PeerNetwork } from "../peer-network.ts";
import { snapshotSizeCheck } from "../store-capacity.ts";
import { IncomingSnapshot } from "./incoming-snapshot.ts";
import type { OpenState, SnapshotLog, SnapshotStore, Snapshotter } from "./snapshotter.ts";
import { validateChunks } from "./validate-chunks.ts";

/**
 * Sends, receives and installs snapshots for members that are too far behind to catch up from the log (Raft
 * paper, section 7).
 *
 * The leader sends its current applied state. The follower saves it to a durable file and then notifies Raft.
 * If Raft accepts the snapshot, the file is loaded. Otherwise the file stays until it is cleaned up with
 * other old snapshots.
 */
export class SnapshotTransfer {
  readonly #log: Logger;
  readonly #network: PeerNetwork;
  readonly #state: StateMachine;
  readonly #store: SnapshotStore;
  readonly #wal: SnapshotLog;
  readonly #snapshotter: Snapshotter;
  readonly #open: () => OpenState;
  readonly #committed: () => number;
  readonly #term: () => number;
  readonly #validateMessage: (message: Message) => string | undefined;
  readonly #step: (message: Message) => void;
  readonly #onRestored: () => void;
  readonly #sync: () => Promise<void>;
  readonly #checkSize: (sizeBytes: number) => void;
  #incoming: IncomingSnapshot | undefined;

  constructor(options: {
    readonly log: Logger;
    readonly network: PeerNetwork;
    readonly state: StateMachine;
    readonly store: SnapshotStore;
    readonly wal: SnapshotLog;
    readonly snapshotter: Snapshotter;
    /**
     * Opens a point-in-time view of the state machine, to be sent as a snapshot. Also returns the index and
     * term of the last applied entry.
     */
    readonly open: () => OpenState;
    /** Returns Raft's commit index. An incoming snapshot is ignored unless its index is higher. */
    readonly committed: () => number;
    /** Returns the current Raft term. */
    readonly term: () => number;
    /** Returns the reason why Raft would reject the message, or undefined if it is valid. */
    readonly validateMessage: (message: Message) => string | undefined;
    /** Passes a message to Raft. */
    readonly step: (message: Message) => void;
    /** Called synchronously after the state has been replaced by a snapshot. */
    readonly onRestored: () => void;
    /**
     * Waits until a newly installed snapshot is durable in the on-disk database. Resolves immediately if the
     * member keeps its data in memory.
     */
    readonly sync: () => Promise<void>;
    /** Throws if this many bytes of an incoming snapshot's data do not fit in memory. */
    readonly checkSize?: (sizeBytes: number) => void;
  }) {
    this.#log = options.log;
    this.#network = options.network;
    this.#state = options.state;
    this.#store = options.store;
    this.#wal = options.wal;
    this.#snapshotter = options.snapshotter;
    this.#open = options.open;
    this.#committed = options.committed;
    this.#term = options.term;
    this.#validateMessage = options.validateMessage;
    this.#step = options.step;
    this.#onRestored = options.onRestored;
    this.#sync = options.sync;
    this.#checkSize = options.checkSize ?? (() => {});
  }

  /**
   * Starts to send a snapshot of the state machine's current state to a follower. This snapshot may be newer
   * than the one that Raft asked to send.
   */
  send(message: Message): void {
    const { metadata, state } = this.#open();
    this.#log.info("sending a snapshot", { to: message.to.toString(16), index: metadata.index });
    const sent = { ...message, snapshot: { metadata, data: new Uint8Array(0) } };
    this.#network.sendSnapshot(sent, state, this.#state.contentBytes);
  }

  /**
   * Saves a snapshot that arrives from the leader to a file, unless this member does not need it. Then passes
   * the leader's snapshot message to Raft. Rejects without passing it on if, for example, the message is
   * invalid or a needed snapshot cannot be saved.
   */
  async receive(message: Message, chunks: AsyncIterable<Uint8Array>, contentBytes = 0): Promise<void> {
    const metadata = message.snapshot?.metadata;
    if (metadata === undefined) throw new Error("snapshot message has no snapshot metadata");
    const reason = this.#validateMessage(message);
    if (reason !== undefined) throw new DecodeError(`invalid snapshot message: ${reason}`);
    const isNeeded = (): boolean => metadata.index > this.#committed() && message.term >= this.#term();
    if (isNeeded()) {
      const incoming = await this.#beginReceiving(message.term, isNeeded);
      try {
        const needed = validateChunks(incoming.chunks(chunks), snapshotSizeCheck(this.#checkSize));
        const sizeBytes = await this.#store.write(metadata, needed, contentBytes);
        this.#log.info("received a snapshot", {
          from: message.from.toString(16),
          index: metadata.index,
          sizeBytes,
        });
      } catch (error) {
        if (isNeeded() || error instanceof AssertionError) {
          const from = message.from.toString(16);
          this.#log.warn("failed to save incoming database snapshot", { from, index: metadata.index, error });
          throw error;
        }
      } finally {
        this.#incoming = undefined;
        incoming.end();
      }
    }
    // If the snapshot is not needed, Raft only responds with this member's progress.
    this.#step(message);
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
   */
  async install(metadata: SnapshotMetadata): Promise<void> {
    await this.#snapshotter.pauseFor(async () => {
      await this.#wal.appendSnapshotRecord(metadata);
      const restore = this.#state.beginRestore();
      const { chunks } = await this.#store.open(metadata);
      this.#log.info("applySnapshot: opened snapshot backend", { index: metadata.index });
      for await (const chunk of chunks) await restore.load(chunk);
      await restore.prepare();
      restore.finish(metadata);
      this.#onRestored();
      // The state must be durable before the file is removed. Until then, a restart loads the file again.
      await this.#sync();
      this.#wal.release(metadata.index);
      this.#log.info("applied snapshot", { index: metadata.index, term: metadata.term });
    });
    this.#snapshotter.removeBefore(metadata.index);
  }
}
