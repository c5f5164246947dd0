const REMEMBERED = 256;

/**
 * How a stream was closed: by RST_STREAM from this server, by RST_STREAM from the client, or by END_STREAM in
 * both directions.
 */
export type StreamEnd = "resetByUs" | "resetByPeer" | "ended";

/**
 * Remembers how the most recently closed streams of a connection were closed, which decides how a late frame
 * is handled (RFC 9113 section 5.1).
 *
 * After this server's RST_STREAM, the frame may have been in flight and is ignored. After the client's
 * RST_STREAM it is only a stream error, because real clients send such frames when they cancel a call. After
 * END_STREAM in both directions it is a connection error.
 */
export class ClosedStreams {
  readonly #ids = new Int32Array(REMEMBERED);
  readonly #ends: StreamEnd[] = [];
  #next = 0;

  add(streamId: number, end: StreamEnd): void {
    this.#ids[this.#next] = streamId;
    this.#ends[this.#next] = end;
    this.#next = (this.#next + 1) % REMEMBERED;
  }

  /** Returns how the stream was closed, or undefined if it was never open or is no longer remembered. */
  find(streamId: number): StreamEnd | undefined {
    const at = this.#ids.indexOf(streamId);
    return at < 0 ? undefined : this.#ends[at];
  }
}
