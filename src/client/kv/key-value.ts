/** The types in which the client library returns key-value pairs and response headers. */

import { isUtf8 } from "node:buffer";
import { type InspectOptions, inspect } from "node:util";
import type { KeyValue as KeyValueMessage } from "../../codec/index.ts";
import { brand } from "../../lib/brand.ts";
import { toBytes, toUtf8 } from "../../lib/bytes.ts";
import { parseJson } from "../../lib/json.ts";
import { InvalidValueError } from "../keys/errors.ts";

// The key and the value are own properties, so that spreading and deep comparisons include them. They are getters,
// because most callers read only the text. All pairs share the getters, which lets V8 give them one hidden class.
const lazyKey = {
  enumerable: true,
  get(this: KeyValue): Buffer {
    return toBytes(this.message.key);
  },
};
const lazyValue = {
  enumerable: true,
  get(this: KeyValue): Buffer {
    return toBytes(this.message.value);
  },
};

/**
 * A key with its value and revision metadata (`mvccpb.KeyValue` in etcd's API).
 *
 * @example
 * ```ts
 * await client.put("config/limits", JSON.stringify({ connections: 100 }));
 * const pair = await client.get("config/limits");
 * console.log(pair?.keyString(), pair?.json(), pair?.revision);
 * ```
 */
export class KeyValue {
  /** The key as bytes. Each access returns a new Buffer. */
  declare readonly key: Buffer;
  /** The value as bytes. Each access returns a new Buffer. */
  declare readonly value: Buffer;
  /** The revision at which the key was created. It is 0 in a delete event. */
  declare readonly createRevision: number;
  /**
   * The revision of the key's latest change, which etcd calls `mod_revision`. Pass it as `ifRevision` to write only if the
   * key is unchanged.
   */
  declare readonly revision: number;
  /** The number of writes to the key since it was created, starting at 1. It is 0 in a delete event. */
  declare readonly version: number;
  /** The id of the lease that the key is attached to, or `0n` if there is none. */
  declare readonly lease: bigint;
  readonly #message: KeyValueMessage;

  /**
   * @internal Wraps a decoded `mvccpb.KeyValue` protobuf message.
   * @param isBulk - If true, the pair only inherits the two getters. Defining them takes longer than decoding the message.
   */
  constructor(message: KeyValueMessage, isBulk = false) {
    this.#message = message;
    if (!isBulk) {
      Object.defineProperty(this, "key", lazyKey);
      Object.defineProperty(this, "value", lazyValue);
    }
    this.createRevision = message.createRevision;
    this.revision = message.modRevision;
    this.version = message.version;
    this.lease = message.lease;
  }

  /** @internal The protobuf message, whose key and value are byte strings. */
  get message(): KeyValueMessage {
    return this.#message;
  }

  /**
   * Decodes the key as UTF-8.
   *
   * @returns The key, with invalid sequences replaced by U+FFFD.
   */
  keyString(): string {
    return toUtf8(this.message.key);
  }

  /**
   * Decodes the value as UTF-8.
   *
   * @returns The value, with invalid sequences replaced by U+FFFD.
   */
  string(): string {
    return toUtf8(this.message.value);
  }

  /**
   * Converts the pair for template strings and `String()`.
   *
   * @returns The value, as {@link KeyValue.string | string} returns it.
   */
  toString(): string {
    return this.string();
  }

  /**
   * Parses the value as JSON.
   *
   * @returns The parsed value. To validate it and get a type, use a {@link View}.
   * @throws {@link InvalidValueError} if the value is not valid JSON.
   */
  json(): unknown {
    try {
      return parseJson(this.string());
    } catch (error) {
      throw new InvalidValueError("json", this.keyString(), this.revision || undefined, error);
    }
  }

  /**
   * Converts the pair for `JSON.stringify()`.
   *
   * @returns A plain object. The lease id is a decimal string. The key and value are strings if they are
   *   valid UTF-8, and Buffers otherwise.
   */
  toJSON(): Record<string, unknown> {
    return { ...this.#toDisplay(), lease: String(this.lease) };
  }

  /** @internal Formats the key-value pair for `console.log()`. */
  [inspect.custom](_depth: number, options: InspectOptions): string {
    return `KeyValue ${inspect(this.#toDisplay(), options)}`;
  }

  #toDisplay(): Record<string, unknown> {
    const { key, value, createRevision, revision, version, lease } = this;
    return {
      key: toTextIfUtf8(key),
      value: toTextIfUtf8(value),
      createRevision,
      revision,
      version,
      lease,
    };
  }
}
brand(KeyValue, "KeyValue");
// A static block that names the class would make the bundler rename it.
Object.defineProperties(KeyValue.prototype, { key: lazyKey, value: lazyValue });

/** Returns the bytes as a string if they are valid UTF-8, and unchanged otherwise. */
function toTextIfUtf8(bytes: Buffer): string | Buffer {
  return isUtf8(bytes) ? bytes.toString() : bytes;
}

export function toKeyValue(message: KeyValueMessage | undefined): KeyValue | undefined {
  return message === undefined ? undefined : new KeyValue(message);
}

/** Identifies the member that responded, and the revision of the store at that time. */
export interface Header {
  /** The id of the cluster. */
  readonly clusterId: bigint;
  /** The id of the member that responded. */
  readonly memberId: bigint;
  /** The revision of the store when the request was served. For a write, it is the revision of that write. */
  readonly revision: number;
  /** The member's current Raft term. */
  readonly raftTerm: number;
  /**
   * The id of the timeline that `revision` belongs to. Every bootstrap, restore and forced recovery begins a new
   * timeline. It is undefined with etcd, and in the results of the operations inside a transaction.
   */
  readonly timelineId?: string | undefined;
}

const absentHeader: Header = { clusterId: 0n, memberId: 0n, revision: 0, raftTerm: 0 };

/** Converts a response header. If the response has no header, all fields of the result are zero. */
export function toHeader(header: Header | undefined): Header {
  return jsonable(header ?? { ...absentHeader });
}

/**
 * Adds a `toJSON` method that writes bigint fields as decimal strings, because `JSON.stringify()` throws on
 * bigints. Returns the same object.
 */
export function jsonable<Result extends object>(result: Result): Result {
  return Object.defineProperty(result, "toJSON", { value: withTextIds });
}

function withTextIds(this: object): Record<string, unknown> {
  const fields = Object.entries(this);
  return Object.fromEntries(
    fields.map(([name, value]) => [name, typeof value === "bigint" ? String(value) : value]),
  );
}
