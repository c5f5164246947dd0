import { isUtf8 } from "node:buffer";
import { type InspectOptions, inspect } from "node:util";
import type { KeyValue as KeyValueMessage, ResponseHeader } from "../../codec/index.ts";
import { toBytes, toUtf8 } from "../../lib/bytes.ts";

/** A key with its value and history numbers (etcd mvccpb.KeyValue). Bytes are decoded when asked for. */
export class KeyValue {
  /** The wire form: byte strings, one byte per character. */
  readonly message: KeyValueMessage;

  /** @internal */
  constructor(message: KeyValueMessage) {
    this.message = message;
  }

  get key(): Buffer {
    return toBytes(this.message.key);
  }

  get value(): Buffer {
    return toBytes(this.message.value);
  }

  /** The key as UTF-8 text. */
  keyString(): string {
    return toUtf8(this.message.key);
  }

  /** The value as UTF-8 text. */
  string(): string {
    return toUtf8(this.message.value);
  }

  /** The value parsed as JSON; throws SyntaxError when it is not. */
  json(): unknown {
    return JSON.parse(this.string());
  }

  /** The revision that created this key, 0 in a deletion. */
  get createRevision(): number {
    return this.message.createRevision;
  }

  get modRevision(): number {
    return this.message.modRevision;
  }

  /** Writes since the key was created; 0 in a deletion. */
  get version(): number {
    return this.message.version;
  }

  /** 0n when no lease is attached. */
  get lease(): bigint {
    return this.message.lease;
  }

  /** For JSON.stringify(): the lease as decimal text, and bytes that are not UTF-8 as Node writes a Buffer. */
  toJSON(): Record<string, unknown> {
    return { ...this.#shown(), lease: String(this.lease) };
  }

  /** For console.log(). */
  [inspect.custom](_depth: number, options: InspectOptions): string {
    return `KeyValue ${inspect(this.#shown(), options)}`;
  }

  #shown(): Record<string, unknown> {
    const { key, value, createRevision, modRevision, version, lease } = this;
    return { key: toShown(key), value: toShown(value), createRevision, modRevision, version, lease };
  }
}

/** Text where the bytes are some. */
function toShown(bytes: Buffer): string | Buffer {
  return isUtf8(bytes) ? bytes.toString() : bytes;
}

export function toKeyValue(message: KeyValueMessage | undefined): KeyValue | undefined {
  return message === undefined ? undefined : new KeyValue(message);
}

/** Who answered, and at which revision of the store. */
export type Header = Readonly<ResponseHeader>;

const absentHeader: Header = { clusterId: 0n, memberId: 0n, revision: 0, raftTerm: 0 };

/** Servers always send a header; a proxy that drops it shows as zeros. */
export function toHeader(header: ResponseHeader | undefined): Header {
  return jsonable(header ?? { ...absentHeader });
}

/** The same object, which JSON.stringify() now writes, with its ids as decimal text: it refuses bigints. */
export function jsonable<Answer extends object>(answer: Answer): Answer {
  return Object.defineProperty(answer, "toJSON", { value: withTextIds });
}

function withTextIds(this: object): Record<string, unknown> {
  const fields = Object.entries(this);
  return Object.fromEntries(
    fields.map(([name, value]) => [name, typeof value === "bigint" ? String(value) : value]),
  );
}
