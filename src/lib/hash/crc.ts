/** A table-driven 32-bit CRC for any polynomial. crc32.ts and crc32c.ts are built on it. */

/**
 * Returns the checksum of bytes [start, end) as an unsigned 32-bit integer. `initial` is the checksum of the
 * preceding data, so `crc(b, crc(a))` is the checksum of `a` followed by `b`.
 */
export type Crc = (bytes: Uint8Array, initial?: number, start?: number, end?: number) => number;

/**
 * Creates a function that computes a 32-bit CRC for a bit-reversed polynomial. The initial and final values
 * are inverted, as in standard CRC-32. For speed, the function processes eight bytes per step (the
 * slicing-by-8 algorithm).
 */
export function createCrc(polynomial: number): Crc {
  const [t0, t1, t2, t3, t4, t5, t6, t7] = createTables(polynomial);
  return (bytes, initial = 0, start = 0, end = bytes.length) => {
    let crc = ~initial;
    let at = start;
    const stop = end - 7;
    while (at < stop) {
      crc ^= bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
      crc =
        t7[crc & 0xff]! ^
        t6[(crc >>> 8) & 0xff]! ^
        t5[(crc >>> 16) & 0xff]! ^
        t4[crc >>> 24]! ^
        t3[bytes[at + 4]!]! ^
        t2[bytes[at + 5]!]! ^
        t1[bytes[at + 6]!]! ^
        t0[bytes[at + 7]!]!;
      at += 8;
    }
    while (at < end) crc = t0[(crc ^ bytes[at++]!) & 0xff]! ^ (crc >>> 8);
    return ~crc >>> 0;
  };
}

/** Creates a function that computes the same CRC of a string with one character per byte. It suits short strings. */
export function createTextCrc(polynomial: number): (text: string, initial?: number) => number {
  const [table] = createTables(polynomial);
  return (text, initial = 0) => {
    let crc = ~initial;
    for (let at = 0; at < text.length; at++) crc = table[(crc ^ text.charCodeAt(at)) & 0xff]! ^ (crc >>> 8);
    return ~crc >>> 0;
  };
}

type Tables = readonly [
  Int32Array,
  Int32Array,
  Int32Array,
  Int32Array,
  Int32Array,
  Int32Array,
  Int32Array,
  Int32Array,
];

/**
 * Builds the lookup tables. Table k holds the effect of each byte value on the checksum after k further zero
 * bytes.
 */
function createTables(polynomial: number): Tables {
  const next = (): Int32Array => new Int32Array(256);
  const tables: Tables = [next(), next(), next(), next(), next(), next(), next(), next()];
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ polynomial : crc >>> 1;
    tables[0][byte] = crc;
  }
  for (let byte = 0; byte < 256; byte++) {
    let crc = tables[0][byte]!;
    for (let k = 1; k < 8; k++) {
      crc = tables[0][crc & 0xff]! ^ (crc >>> 8);
      tables[k]![byte] = crc;
    }
  }
  return tables;
}
