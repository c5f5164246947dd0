/**
 * Parses the request bodies of the JSON gateway. The body of a streaming call is a sequence of JSON objects
 * that arrives in arbitrary chunks.
 */

import { isUtf8 } from "node:buffer";
import { parseJson } from "../../../../codec/index.ts";
import { DecodeError } from "../../../../lib/errors.ts";
import { type ClientAccount, SMALL_REQUEST_BYTES } from "../../memory/client-account.ts";
import type { Hold } from "../../memory/memory-pool.ts";
import { PartialBody } from "../io/partial-body.ts";

const NOTHING = Buffer.alloc(0);
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const OPEN = 0x7b;
const CLOSE = 0x7d;

/**
 * Splits a byte stream into consecutive JSON objects. Text between the objects is ignored unless it opens a
 * string or an object.
 */
export class JsonSplitter {
  readonly #account: ClientAccount;
  /** The memory of the chunk, which may wait for its turn or for a paused handler. */
  readonly #chunkHold: Hold;
  readonly #bytesMax: number;
  readonly #onEvicted: () => void;
  /**
   * The bytes of a JSON object that began in an earlier chunk of the request body and is still incomplete.
   */
  #partial: PartialBody | undefined;
  /** The chunk of the request body that is being scanned for JSON objects. */
  #chunk: Buffer = NOTHING;
  // Offsets in the chunk: of the next byte to scan, and of the start of the current object.
  #at = 0;
  #from = 0;
  #depth = 0;
  #isInString = false;
  #isEscaped = false;

  /**
   * Creates a parser that splits one HTTP request body into JSON objects.
   *
   * @param bytesMax - Maximum size of a JSON object, in bytes.
   * @param onEvicted - Called if the server discards the incomplete object because all buffered request
   *   bodies together use too much memory.
   */
  constructor(bytesMax: number, onEvicted: () => void, account: ClientAccount) {
    this.#account = account;
    this.#chunkHold = account.pools.requests.open(account, onEvicted);
    this.#bytesMax = bytesMax;
    this.#onEvicted = onEvicted;
  }

  /**
   * Supplies the next chunk of the request body. Then call `next` repeatedly to get the JSON objects that
   * this chunk completes.
   */
  add(chunk: Buffer): void {
    this.#chunk = chunk;
    this.#at = 0;
    this.#from = 0;
    const { requests } = this.#account.pools;
    if (chunk.length > SMALL_REQUEST_BYTES && !requests.tryGrowTo(this.#chunkHold, chunk.length))
      this.#onEvicted();
  }

  /**
   * Returns the next complete JSON object, or undefined if the current chunk of the request body is
   * exhausted. Throws DecodeError if an object is malformed or exceeds a limit, such as on its size or
   * nesting depth.
   */
  next(): unknown {
    const chunk = this.#chunk;
    while (this.#at < chunk.length) {
      const byte = chunk[this.#at++] as number;
      if (this.#isInString) this.#scanString(byte);
      else if (byte === QUOTE) this.#isInString = true;
      else if (byte === OPEN && this.#depth++ === 0) this.#from = this.#at - 1;
      else if (byte === CLOSE && this.#depth > 0 && --this.#depth === 0) {
        this.#assertFits(this.#at - this.#from);
        return parseBody(Buffer.concat([this.takePartial(), chunk.subarray(this.#from, this.#at)]));
      }
    }
    this.#releaseChunk();
    if (this.#depth > 0 && chunk.length > 0) this.#buffer(chunk.subarray(this.#from));
    return undefined;
  }

  /** Number of received bytes of a JSON object that began in an earlier chunk and is still incomplete. */
  get partialBytes(): number {
    return this.#partial?.length ?? 0;
  }

  /** Returns the bytes received so far of an incomplete JSON object, and stops buffering them. */
  takePartial(): Buffer {
    const partial = this.#partial?.end() ?? NOTHING;
    this.#partial = undefined;
    return partial;
  }

  /** Drops all buffered input. */
  discard(): void {
    this.takePartial();
    this.#releaseChunk();
  }

  #releaseChunk(): void {
    this.#chunk = NOTHING;
    this.#account.pools.requests.release(this.#chunkHold);
  }

  #scanString(byte: number): void {
    if (this.#isEscaped) this.#isEscaped = false;
    else if (byte === BACKSLASH) this.#isEscaped = true;
    else if (byte === QUOTE) this.#isInString = false;
  }

  #assertFits(addedBytes: number): void {
    if (this.partialBytes + addedBytes > this.#bytesMax)
      throw new DecodeError(`a request message is larger than the limit of ${this.#bytesMax} bytes`);
  }

  #buffer(rest: Buffer): void {
    this.#partial ??= new PartialBody(this.#account, this.#bytesMax, this.#onEvicted);
    this.#assertFits(rest.length);
    this.#partial.add(rest);
  }
}

/**
 * Parses a JSON body. Returns undefined for a blank body, which stands for a request without fields. Throws
 * DecodeError.
 */
export function parseBody(text: Buffer, textProperties?: ReadonlySet<string>): unknown {
  // Decoding would replace invalid bytes with U+FFFD, so that different names could become equal.
  if (!isUtf8(text)) throw new DecodeError("the request body is not valid UTF-8");
  const json = text.toString("utf8").trim();
  return json === "" ? undefined : parseJson(json, undefined, textProperties);
}
