/** The inverse of the server's Huffman decoder. Only tests need it, because the server sends its headers without that code. */

import { codes, lengths } from "../../../../../../src/server/api/grpc/hpack/huffman.ts";

/** Encodes a latin1 string with HPACK's Huffman code. Not optimized for speed. */
export function huffmanEncode(text: string): Buffer {
  const bytes: number[] = [];
  let byte = 0;
  let bits = 0;
  const put = (bit: number): void => {
    byte = (byte << 1) | bit;
    if (++bits < 8) return;
    bytes.push(byte);
    byte = 0;
    bits = 0;
  };
  for (let i = 0; i < text.length; i++) {
    const symbol = text.charCodeAt(i) & 0xff;
    for (let shift = lengths[symbol]! - 1; shift >= 0; shift--) put((codes[symbol]! >>> shift) & 1);
  }
  while (bits > 0) put(1);
  return Buffer.from(bytes);
}
