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
 * Snapshots between members. The leader sends its applied state as it is now; the receiver makes the file durable
 * before raft hears of it, and loads it when raft takes it. What raft does not take is removed with the next snapshot.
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
    /** The applied state now, and where it stands. */
    readonly open: () => OpenState;
    /** The commit index: raft takes no snapshot at or below it. */
    readonly committed: () => number;
    /** Raft's term. */
    readonly term: () => number;
    /** Why raft would refuse the message. */
    readonly validateMessage: (message: Message) => string | undefined;
    /** Hands a message to raft. */
    readonly step: (message: Message) => void;
    /** Called, synchronously, when the state has become that of a snapshot. */
    readonly onRestored: () => void;
    /** Resolves when the state in place is durable, where it is kept beside the files. */
    readonly sync: () => Promise<void>;
    /** Throws if an incoming snapshot of this size does not fit in memory. */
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

  /** Raft names an index; what goes out is the state now, which is the same or later. */
  send(message: Message): void {
    const { metadata, state } = this.#open();
    this.#log.info("sending a snapshot", { to: message.to.toString(16), index: metadata.index });
    const sent = { ...message, snapshot: { metadata, data: new Uint8Array(0) } };
    this.#network.sendSnapshot(sent, state, this.#state.contentBytes);
  }

  /** PeerHandler.receiveSnapshot. */
  async receive(message: Message, chunks: AsyncIterable<Uint8Array>, contentBytes = 0): Promise<void> {
    const metadata = message.snapshot?.metadata;
    if (metadata === undefined) throw new Error("a snapshot message without a snapshot");
    const reason = this.#validateMessage(message);
    if (reason !== undefined) throw new DecodeError(`the snapshot message is refused: ${reason}`);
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
    // Where it is not needed, raft will only say how far this member is.
    this.#step(message);
  }

  /** One at a time; that of a later leader takes the place of one that may have fallen silent with its own. */
  async #beginReceiving(term: number, isNeeded: () => boolean): Promise<IncomingSnapshot> {
    while (this.#incoming !== undefined) {
      if (this.#incoming.term >= term) throw new Error("another snapshot is being received");
      await this.#incoming.cancel();
    }
    this.#incoming = new IncomingSnapshot(term, isNeeded);
    return this.#incoming;
  }

  /**
   * Raft has taken the snapshot: its mark in the log durable, then its state in place of this member's, all at once,
   * then what is older goes, its files in the background. No snapshot of the old state is taken meanwhile.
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
      // Before the file goes, which until then a start would load again.
      await this.#sync();
      this.#wal.release(metadata.index);
      this.#log.info("applied snapshot", { index: metadata.index, term: metadata.term });
    });
    this.#snapshotter.removeBefore(metadata.index);
  }
}
