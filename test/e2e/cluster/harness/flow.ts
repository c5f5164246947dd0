/**
 * Forwards one direction of a connection through a `Relay`, and applies the link's current fault to the
 * bytes.
 */

import type { Socket } from "node:net";
import type { Prng } from "../../../../src/lib/prng.ts";
import type { LinkFault } from "./links.ts";

interface Chunk {
  readonly bytes: Buffer;
  readonly dueMs: number;
}

/**
 * Maximum number of bytes buffered for a slow or stalled link before backpressure is applied to the sender.
 */
const BUFFERED_BYTES_MAX = 256 * 1024;

/** Copies bytes from `source` to `sink`, delaying, holding or dropping them according to the link's fault. */
export class Flow {
  readonly #source: Socket;
  readonly #sink: Socket;
  readonly #fault: () => LinkFault | undefined;
  readonly #prng: Prng;
  #buffered: Chunk[] = [];
  #bufferedBytes = 0;
  #lastDueMs = 0;
  #timer: NodeJS.Timeout | undefined;
  #isSourceEnded = false;
  #isSinkFull = false;
  /** True once bytes have been dropped. The stream then has a gap, so the connection can only be reset. */
  hasDropped = false;

  constructor(source: Socket, sink: Socket, fault: () => LinkFault | undefined, prng: Prng) {
    this.#source = source;
    this.#sink = sink;
    this.#fault = fault;
    this.#prng = prng;
    source.on("data", (bytes: Buffer) => this.push(bytes));
    source.once("end", () => this.#ended());
    source.once("close", () => this.#ended());
    sink.on("drain", () => {
      this.#isSinkFull = false;
      this.#pump();
    });
  }

  push(bytes: Buffer): void {
    const fault = this.#fault();
    if (fault?.kind === "drop") {
      this.hasDropped = true;
      return;
    }
    let dueMs = performance.now();
    if (fault?.kind === "slow") {
      const jitterMs = this.#prng.below(Math.max(1, fault.jitterMs));
      const wireMs = (bytes.length * 1_000) / fault.bytesPerSecond;
      dueMs = Math.max(dueMs + fault.delayMs + jitterMs, this.#lastDueMs + wireMs);
    }
    this.#lastDueMs = Math.max(dueMs, this.#lastDueMs);
    this.#buffered.push({ bytes, dueMs: this.#lastDueMs });
    this.#bufferedBytes += bytes.length;
    this.#pump();
    if (this.#bufferedBytes > BUFFERED_BYTES_MAX) this.#source.pause();
  }

  /** Applies a change of the link's fault to the buffered bytes. */
  refresh(): void {
    if (this.#fault()?.kind !== "slow") {
      this.#buffered = this.#buffered.map(({ bytes }) => ({ bytes, dueMs: 0 }));
      this.#lastDueMs = 0;
    }
    this.#pump();
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#buffered = [];
  }

  #pump(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    const kind = this.#fault()?.kind;
    // These faults block both data and the end of the stream.
    if (kind === "stall" || kind === "drop") return;
    const nowMs = performance.now();
    while (!this.#isSinkFull) {
      const chunk = this.#buffered[0];
      if (chunk === undefined) break;
      if (chunk.dueMs > nowMs) {
        this.#timer = setTimeout(() => this.#pump(), chunk.dueMs - nowMs);
        return;
      }
      this.#buffered.shift();
      this.#bufferedBytes -= chunk.bytes.length;
      if (!this.#sink.destroyed) this.#isSinkFull = !this.#sink.write(chunk.bytes);
    }
    if (this.#bufferedBytes <= BUFFERED_BYTES_MAX && this.#source.isPaused()) this.#source.resume();
    if (this.#isSourceEnded && this.#buffered.length === 0) this.#sink.end();
  }

  #ended(): void {
    this.#isSourceEnded = true;
    this.#pump();
  }
}
