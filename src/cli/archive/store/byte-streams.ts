/** Helpers for streams of bytes, which this module represents as async iterables. */

/** Yields the bytes of `body` in buffers of exactly `batchBytes`, followed by the remainder if there is one. */
export async function* inBatches(
  body: Uint8Array | AsyncIterable<Uint8Array>,
  batchBytes: number,
): AsyncGenerator<Buffer> {
  let held: Uint8Array[] = [];
  let heldBytes = 0;
  for await (let block of body instanceof Uint8Array ? [body] : body) {
    while (heldBytes + block.length >= batchBytes) {
      yield Buffer.concat([...held, block], batchBytes);
      block = block.subarray(batchBytes - heldBytes);
      held = [];
      heldBytes = 0;
    }
    held.push(block);
    heldBytes += block.length;
  }
  if (heldBytes > 0) yield Buffer.concat(held);
}

export async function collect(blocks: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const all: Uint8Array[] = [];
  for await (const block of blocks) all.push(block);
  return Buffer.concat(all);
}

export interface Peeked {
  /** The first bytes. There are fewer than requested only if the stream ends there. */
  readonly start: Buffer;
  /** The whole stream, including `start`. */
  readonly blocks: AsyncIterable<Uint8Array>;
  /** Releases the source. It is needed if `blocks` is not read to its end. */
  close(): Promise<void>;
}

/** Reads at least the first `countBytes` of a stream without consuming them. */
export async function peek(source: AsyncIterable<Uint8Array>, countBytes: number): Promise<Peeked> {
  const iterator = source[Symbol.asyncIterator]();
  const held: Uint8Array[] = [];
  for (let heldBytes = 0; heldBytes < countBytes;) {
    const next = await iterator.next();
    if (next.done === true) break;
    held.push(next.value);
    heldBytes += next.value.length;
  }
  const start = Buffer.concat(held);
  async function* blocks(): AsyncGenerator<Uint8Array> {
    yield start;
    yield* { [Symbol.asyncIterator]: () => iterator };
  }
  return { start, blocks: blocks(), close: async () => void (await iterator.return?.()) };
}
