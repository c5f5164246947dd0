/**
 * Parses the body of a snapshot transfer between members into the Raft message and the snapshot data. The
 * HTTP endpoint (snapshot-handler.ts) calls it.
 */

import type { IncomingMessage } from "node:http";
import type { Clock } from "../../../lib/clock.ts";
import { DecodeError } from "../../../lib/errors.ts";
import { hexId } from "../../../lib/text/format.ts";
import { type Message, messageType } from "../../raft/index.ts";
import { createDigest, type Digest } from "../../util/sha256.ts";
import type { PeerLimits } from "../limits.ts";
import { decodeSnapshotRecord, type SnapshotEnd } from "../stream/frame.ts";
import { PeerFrameReader } from "../stream/frame-reader.ts";

export interface SnapshotReceiverOptions {
  readonly request: IncomingMessage;
  readonly peer: bigint;
  readonly self: bigint;
  readonly clock: Clock;
  readonly limits: PeerLimits;
  readonly onReceived: (bytes: number) => void;
}

/**
 * Reads and verifies one incoming snapshot. Records are read on demand, so a slow disk applies backpressure
 * to the sender. `message()` and `chunks()` throw DecodeError if the stream is corrupt, truncated, invalid or
 * stalled. The first such error is kept in `error`.
 */
export class SnapshotReceiver {
  readonly #options: SnapshotReceiverOptions;
  readonly #reader: PeerFrameReader;
  readonly #body: AsyncIterator<Buffer>;
  /** The records of the incoming snapshot that have arrived and are waiting to be decoded. */
  #payloads: Buffer[] = [];
  #next = 0;
  readonly #digest: Digest = createDigest();
  #error: DecodeError | undefined;

  constructor(options: SnapshotReceiverOptions) {
    this.#options = options;
    this.#reader = new PeerFrameReader(options.limits.frameBytesMax, (payload) =>
      this.#payloads.push(payload),
    );
    this.#body = options.request.iterator({ destroyOnReturn: false }) as AsyncIterator<Buffer>;
  }

  get error(): DecodeError | undefined {
    return this.#error;
  }

  /**
   * Aborts the incoming snapshot transfer by closing its connection. A read that is waiting for snapshot data
   * fails, with `reason` as the error message.
   */
  abort(reason: string): void {
    this.#error ??= new DecodeError(reason);
    this.#options.request.destroy();
  }

  /** Stops reading the request body, so that the server can discard the remainder. */
  release(): void {
    this.#body.return?.().catch(() => {});
  }

  /** Reads the first record of the snapshot stream, which is the Raft snapshot message. */
  async message(): Promise<Message> {
    const payload = await this.#payload();
    if (payload === undefined) throw this.#fail("the snapshot stream is empty");
    const record = this.#decode(payload);
    const { peer, self } = this.#options;
    if (record.kind !== "message") throw this.#fail("the snapshot stream does not begin with a Raft message");
    const { message } = record;
    if (message.type !== messageType.snap || message.snapshot === undefined) {
      throw this.#fail("the snapshot stream begins with a Raft message that is not a snapshot message");
    }
    if (message.from !== peer || message.to !== self) {
      throw this.#fail(
        `the snapshot message has the wrong sender or receiver (from ${hexId(message.from)} to ${hexId(message.to)})`,
      );
    }
    this.#digest.update(payload);
    return message;
  }

  /**
   * Yields the snapshot's chunks. Finishes without an error only if the chunk count, size and SHA-256 digest
   * match and no data follows.
   */
  async *chunks(): AsyncGenerator<Uint8Array, void, undefined> {
    let chunks = 0;
    let bytes = 0;
    for (;;) {
      const payload = await this.#payload();
      if (payload === undefined) throw this.#fail("the snapshot stream is truncated");
      const record = this.#decode(payload);
      if (record.kind === "message") throw this.#fail("the snapshot stream contains a second Raft message");
      if (record.kind === "end") {
        this.#check(record.end, chunks, bytes);
        if ((await this.#payload()) !== undefined)
          throw this.#fail("the snapshot stream has data after its end record");
        return;
      }
      chunks++;
      bytes += record.chunk.length;
      this.#digest.update(record.chunk);
      yield record.chunk;
    }
  }

  #check(end: SnapshotEnd, chunks: number, bytes: number): void {
    if (end.chunks !== chunks || end.bytes !== bytes) {
      throw this.#fail(
        `snapshot size mismatch: expected ${end.chunks} chunks and ${end.bytes} bytes, received ${chunks} chunks and ${bytes} bytes`,
      );
    }
    if (!Buffer.from(end.sha256).equals(this.#digest.finish())) {
      throw this.#fail("the snapshot's SHA-256 digest does not match the received data");
    }
  }

  /**
   * Returns the bytes of the next record of the incoming snapshot, or undefined at the end of the HTTP
   * request body.
   */
  async #payload(): Promise<Buffer | undefined> {
    for (;;) {
      if (this.#error !== undefined) throw this.#error;
      const payload = this.#payloads[this.#next];
      if (payload !== undefined) {
        this.#next++;
        return payload;
      }
      this.#payloads = [];
      this.#next = 0;
      const chunk = await this.#read();
      if (chunk === undefined) {
        if (!this.#reader.isBetweenFrames) throw this.#fail("the snapshot stream is truncated");
        return undefined;
      }
      this.#options.onReceived(chunk.length);
      try {
        this.#reader.push(chunk);
      } catch (error) {
        if (error instanceof DecodeError) throw this.#fail(error.message);
        throw error;
      }
    }
  }

  async #read(): Promise<Buffer | undefined> {
    const { clock, limits } = this.#options;
    const timer = clock.after(limits.snapshotStallMs, () =>
      this.abort("timed out waiting for snapshot data"),
    );
    try {
      const next = await this.#body.next();
      return next.done === true ? undefined : next.value;
    } catch {
      throw this.#fail("the connection was lost during the snapshot transfer");
    } finally {
      timer.cancel();
    }
  }

  #decode(payload: Buffer): ReturnType<typeof decodeSnapshotRecord> {
    try {
      return decodeSnapshotRecord(payload);
    } catch (error) {
      if (error instanceof DecodeError) throw this.#fail(error.message);
      throw error;
    }
  }

  #fail(reason: string): DecodeError {
    this.#error ??= new DecodeError(reason);
    return this.#error;
  }
}
