/**
 * Lets long responses and backups reuse the memory of data that has been sent. V8 starts a full garbage collection for every few
 * tens of megabytes of new buffers, and that pauses all requests. Returning a buffer is optional, and V8 can collect a spare one.
 */

const REUSED_BYTES_MIN = 32 * 1024;
const SPARES_MAX = 64;
/** A response counts with its own length, so it must not keep a much larger buffer in memory. */
const SIZE_FACTOR = { allocated: 1.02, max: 1.1 };

const inUse = new WeakSet<ArrayBufferLike>();
const spares: { readonly sizeBytes: number; readonly memory: WeakRef<ArrayBufferLike> }[] = [];

/** Returns uninitialized memory for data that has only one consumer. If it is sent on a stream, it must not be used afterwards. */
export function allocateReusable(sizeBytes: number): Buffer {
  if (sizeBytes < REUSED_BYTES_MIN) return Buffer.allocUnsafeSlow(sizeBytes);
  const index = spares.findLastIndex(
    (spare) => spare.sizeBytes >= sizeBytes && spare.sizeBytes <= SIZE_FACTOR.max * sizeBytes,
  );
  const spare = index < 0 ? undefined : spares.splice(index, 1)[0]?.memory.deref();
  const memory = spare ?? Buffer.allocUnsafeSlow(Math.ceil(SIZE_FACTOR.allocated * sizeBytes)).buffer;
  inUse.add(memory);
  return Buffer.from(memory, 0, sizeBytes);
}

export function isReusable(bytes: Uint8Array): boolean {
  return bytes.length >= REUSED_BYTES_MIN && inUse.has(bytes.buffer);
}

/** Frees all of a buffer's memory for the next allocation. Ignores a buffer that is not from `allocateReusable`. */
export function releaseForReuse({ buffer }: Uint8Array): void {
  if (!inUse.delete(buffer)) return;
  if (spares.push({ sizeBytes: buffer.byteLength, memory: new WeakRef(buffer) }) > SPARES_MAX) spares.shift();
}
