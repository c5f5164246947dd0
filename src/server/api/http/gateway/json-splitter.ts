import { isUtf8 } from "node:buffer";
import { parseJson } from "../../../../codec/index.ts";
import { DecodeError } from "../../../../lib/errors.ts";
import { type UnfinishedBody, unfinishedBodies } from "../io/body-budget.ts";

const NOTHING = Buffer.alloc(0);
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const OPEN = 0x7b;
const CLOSE = 0x7d;

/** Takes JSON objects out of a stream, one behind the other, with anything but braces in between. */
export class JsonObjects {
  readonly #bytesMax: number;
  readonly #onRefused: () => void;
  /** Of an object that has not arrived whole. */
  #begun: UnfinishedBody | undefined;
  /** Where the next byte to be read is in what has come, and where the object begins there. */
  #chunk: Buffer = NOTHING;
  #at = 0;
  #from = 0;
  #depth = 0;
  #isText = false;
  #isEscaped = false;

  /** `bytesMax`: of one object. `onRefused` is called when one that goes on has to give way to others (UnfinishedBodies). */
  constructor(bytesMax: number, onRefused: () => void) {
    this.#bytesMax = bytesMax;
    this.#onRefused = onRefused;
  }

  /** What comes next: `next` gives the objects that end in it. */
  add(chunk: Buffer): void {
    this.#chunk = chunk;
    this.#at = 0;
    this.#from = 0;
  }

  /** Undefined: all that has come is read. Throws DecodeError for an object that is malformed or too large. */
  next(): unknown {
    const chunk = this.#chunk;
    while (this.#at < chunk.length) {
      const byte = chunk[this.#at++] as number;
      if (this.#isText) this.#readText(byte);
      else if (byte === QUOTE) this.#isText = true;
      else if (byte === OPEN && this.#depth++ === 0) this.#from = this.#at - 1;
      else if (byte === CLOSE && this.#depth > 0 && --this.#depth === 0)
        return parsed(Buffer.concat([this.forget(), chunk.subarray(this.#from, this.#at)]));
    }
    this.#chunk = NOTHING;
    if (this.#depth > 0 && chunk.length > 0) this.#keep(chunk.subarray(this.#from));
    return undefined;
  }

  /** Keeps nothing more of what has begun, and returns it. */
  forget(): Buffer {
    const begun = this.#begun?.end() ?? NOTHING;
    this.#begun = undefined;
    return begun;
  }

  #readText(byte: number): void {
    if (this.#isEscaped) this.#isEscaped = false;
    else if (byte === BACKSLASH) this.#isEscaped = true;
    else if (byte === QUOTE) this.#isText = false;
  }

  #keep(rest: Buffer): void {
    this.#begun ??= unfinishedBodies.begin(this.#bytesMax, this.#onRefused);
    if (this.#begun.length + rest.length > this.#bytesMax)
      throw new DecodeError(`a request is larger than ${this.#bytesMax} bytes`);
    this.#begun.add(rest);
  }
}

/** Undefined for no text at all, which stands for a request without fields. Throws DecodeError. */
export function parsed(text: Buffer): unknown {
  // Decoded, names in another encoding would all be the same few.
  if (!isUtf8(text)) throw new DecodeError("a request is not valid UTF-8");
  const json = text.toString("utf8").trim();
  return json === "" ? undefined : parseJson(json);
}
