/**
 * Byte strings. Inside the server, keys and values are JavaScript strings with one byte per character
 * (latin1). Such strings compare in byte order with `<`, work as Map keys, have 16 bytes of overhead, and are
 * copied to and from buffers in one native call. A type brand distinguishes them from ordinary text.
 */
declare const byteString: unique symbol;
/**
 * Bytes stored in a string, one byte per character. `Buffer.from(bytes, "latin1")` converts it to a Buffer.
 */
export type ByteString = string & {
  /**
   * A marker that lets TypeScript distinguish byte strings from ordinary strings. It does not exist at run
   * time.
   */
  readonly [byteString]: true;
};

export const EMPTY = "" as ByteString;
/** The range end that selects every key from the start key onwards (`range_end = "\0"` in etcd's API). */
export const OPEN_END = "\0" as ByteString;

/** Compares two byte strings in byte order and returns -1, 0 or 1. */
export function compare(left: ByteString, right: ByteString): number {
  return left < right ? -1 : left > right ? 1 : 0;
}

/** Returns the smallest key that is greater than `key`. */
export function keyAfter(key: ByteString): ByteString {
  return `${key}\0` as ByteString;
}

/**
 * Returns the range end that selects every key starting with `prefix`, like etcd's
 * `clientv3.GetPrefixRangeEnd`. The last byte below 0xff is incremented and later bytes are dropped. Returns
 * OPEN_END if there is no such byte.
 */
export function prefixEnd(prefix: ByteString): ByteString {
  for (let i = prefix.length - 1; i >= 0; i--) {
    const code = prefix.charCodeAt(i);
    if (code < 0xff) return (prefix.slice(0, i) + String.fromCharCode(code + 1)) as ByteString;
  }
  return OPEN_END;
}

/** Returns the length of the common start of two keys. */
export function sharedLengthOf(left: string, right: string): number {
  let length = 0;
  while (length < left.length && left[length] === right[length]) length++;
  return length;
}

/** Returns true if the range [start, rangeEnd) contains every possible key. The smallest key is a zero byte. */
export function isEveryKey(start: ByteString, rangeEnd: ByteString): boolean {
  return start <= "\0" && rangeEnd === OPEN_END;
}

/** Returns the prefix of the keys below a key. `jobs/1/a` is below `jobs/1`, but `jobs/10` is not. */
export function prefixBelow(key: ByteString): ByteString {
  return /[/:]$/.test(key) ? key : (`${key}/` as ByteString);
}
