/**
 * The encoding of a stored object: gzip, and then age unless the writer chose plaintext. The standard tools read it with
 * `age -d -i key.txt OBJECT | gunzip`.
 */

import { pipeline, Readable, type Transform } from "node:stream";
import { constants, createGunzip, createGzip } from "node:zlib";
import { StorageFailure, UsageError } from "../../../lib/errors.ts";
import { AGE_MAGIC_BYTES, assertSupportedForm, isAgeFile } from "./age-forms.ts";
import { collect, peek } from "./byte-streams.ts";
import type { Encryption } from "./keys.ts";

const GZIP_MAGIC = Buffer.from([0x1f, 0x8b]);
/** Number of bytes that `encodingOf` needs. */
export const MAGIC_BYTES = AGE_MAGIC_BYTES;
/** Maximum size of an age header, which the library holds in memory. One recipient takes between 100 and 1,600 bytes. */
const AGE_HEADER_BYTES_MAX = 128 * 1024;
const ZLIB_CHUNK_BYTES = 64 * 1024;

export interface DecodeOptions {
  /** The object's location, for messages. */
  readonly name: string;
  /** The secret keys. If there is one, the object must be encrypted, so that a plaintext one cannot replace it. */
  readonly identities: readonly string[];
  /** Maximum size of the decoded content. A larger object counts as corrupt. */
  readonly sizeBytesMax: number;
}

/** Returns the customary ending for the name of an object. */
export function extensionOf(encryption: Pick<Encryption, "kind">): ".gz.age" | ".gz" {
  return encryption.kind === "age" ? ".gz.age" : ".gz";
}

/** Returns the outermost encoding of the bytes that begin with `start`, or undefined if there is none. */
export function encodingOf(start: Buffer): "age" | "gzip" | undefined {
  if (isAgeFile(start)) return "age";
  return start.subarray(0, GZIP_MAGIC.length).equals(GZIP_MAGIC) ? "gzip" : undefined;
}

/** Compresses and encrypts a stream. An error from `blocks` propagates, and leaves output that cannot be decoded. */
export async function* encodeStream(
  blocks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  encryption: Encryption,
): AsyncGenerator<Uint8Array> {
  const compressed = through(
    blocks,
    createGzip({ level: constants.Z_BEST_SPEED, chunkSize: ZLIB_CHUNK_BYTES }),
  );
  if (encryption.kind === "plaintext") return yield* compressed;
  const age = await import("./libraries.ts");
  const encrypter = new age.Encrypter();
  for (const recipient of encryption.recipients) encrypter.addRecipient(recipient);
  yield* await encrypter.encrypt(toWebStream(compressed));
}

export function encodeObject(content: Uint8Array, encryption: Encryption): Promise<Buffer> {
  return collect(encodeStream([content], encryption));
}

/**
 * Decrypts and decompresses a stream. The content is known to be complete only when the generator ends.
 *
 * @throws StorageFailure if the object is corrupt, truncated or too large, or is not encrypted although there are
 *   identities. UsageError if no identity can decrypt it. Errors from `source` propagate.
 */
export async function* decodeStream(
  source: AsyncIterable<Uint8Array>,
  options: DecodeOptions,
): AsyncGenerator<Uint8Array> {
  const { name, identities, sizeBytesMax } = options;
  let sourceError: unknown;
  async function* recordingErrors(): AsyncGenerator<Uint8Array> {
    try {
      yield* source;
    } catch (error) {
      sourceError = error;
      throw error;
    }
  }
  const { start, blocks, close } = await peek(recordingErrors(), AGE_HEADER_BYTES_MAX);
  try {
    const encoding = encodingOf(start);
    if (encoding === undefined) throw new Error("it starts with neither an age nor a gzip header");
    const decrypted = encoding === "age" ? await decrypt(start, blocks, options) : blocks;
    const content = await peek(gunzipIfCompressed(decrypted), MAGIC_BYTES);
    if (isAgeFile(content.start))
      throw new UsageError(
        `${name} was compressed or encrypted again after its encryption`,
        "Remove the outer layer with `gunzip` or `age -d`, and pass the result.",
      );
    if (encoding !== "age" && identities.length > 0) throw notEncryptedError(name);
    let sizeBytes = 0;
    for await (const block of content.blocks) {
      sizeBytes += block.length;
      if (sizeBytes > sizeBytesMax) throw new Error(`its content is larger than ${sizeBytesMax} bytes`);
      yield block;
    }
  } catch (error) {
    if (error === sourceError || error instanceof UsageError || error instanceof StorageFailure) throw error;
    throw new StorageFailure(
      `${name} is corrupt or truncated: ${(error as Error).message}`,
      "Use another copy of it, such as an earlier version in the bucket.",
    );
  } finally {
    // A read may be pending on a stalled connection, and the caller must not wait for it.
    close().catch(() => undefined);
  }
}

/** Decodes a whole object in memory. Throws like {@link decodeStream}. */
export function decodeObject(
  source: Uint8Array | AsyncIterable<Uint8Array>,
  options: DecodeOptions,
): Promise<Buffer> {
  return collect(decodeStream(source instanceof Uint8Array ? Readable.from([source]) : source, options));
}

export function notEncryptedError(name: string): StorageFailure {
  return new StorageFailure(
    `${name} is not encrypted, although --identity was given`,
    "If it was written without encryption, omit --identity. Otherwise someone has replaced it, so do not use it.",
  );
}

async function decrypt(
  start: Buffer,
  blocks: AsyncIterable<Uint8Array>,
  { name, identities }: DecodeOptions,
): Promise<AsyncIterable<Uint8Array>> {
  assertSupportedForm(start.subarray(0, AGE_HEADER_BYTES_MAX), name);
  if (identities.length === 0)
    throw new UsageError(
      `${name} is encrypted`,
      "Pass --identity with the file that contains the secret key.",
    );
  const age = await import("./libraries.ts");
  const decrypter = new age.Decrypter();
  for (const identity of identities) decrypter.addIdentity(identity);
  return await decrypter.decrypt(toWebStream(blocks)).catch(async (error: Error) => {
    if (!error.message.startsWith("no identity matched")) throw error;
    const recipients = await Promise.all(identities.map((identity) => age.identityToRecipient(identity)));
    throw new UsageError(
      `cannot decrypt ${name}: the key is wrong, because the data was not encrypted to ${recipients.join(" or ")}`,
      "Pass --identity with the secret key whose public key was given to --encrypt-to.",
    );
  });
}

/** Decompresses a stream if it starts with a gzip header. A file from the age command may have no gzip inside. */
async function* gunzipIfCompressed(source: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const { start, blocks } = await peek(source, MAGIC_BYTES);
  if (encodingOf(start) !== "gzip") return yield* blocks;
  let compressedBytes = 0;
  async function* counted(): AsyncGenerator<Uint8Array> {
    for await (const block of blocks) {
      compressedBytes += block.length;
      yield block;
    }
  }
  const gunzip = createGunzip({ chunkSize: ZLIB_CHUNK_BYTES });
  yield* through(counted(), gunzip);
  // zlib ends without an error if zeros follow the compressed data.
  if (gunzip.bytesWritten !== compressedBytes) throw new Error("there are bytes after its end");
}

/** Passes a stream through zlib. An error on either side ends both, and reaches the reader of the result. */
async function* through(
  blocks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  transform: Transform,
): AsyncGenerator<Uint8Array> {
  yield* pipeline(Readable.from(blocks, { objectMode: false }), transform, () => undefined);
}

function toWebStream(blocks: AsyncIterable<Uint8Array>): ReadableStream<Uint8Array> {
  const iterator = blocks[Symbol.asyncIterator]();
  return new ReadableStream({
    async pull(controller) {
      const next = await iterator.next();
      if (next.done === true) controller.close();
      else controller.enqueue(next.value);
    },
    cancel: () => void iterator.return?.().catch(() => undefined),
  });
}
