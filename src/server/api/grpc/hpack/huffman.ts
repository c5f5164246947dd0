/** The Huffman code that HPACK uses for string literals (RFC 7541 section 5.2 and appendix B). */

import { HpackError } from "./hpack-error.ts";
import { latin1Of } from "./latin1.ts";

/**
 * Code length in bits of each of the 256 byte values and EOS, as one base-36 digit each.
 *
 * The lengths determine the codes because the code is canonical: shorter codes come first, and codes of equal
 * length are consecutive in symbol order.
 */
export const lengths = Uint8Array.from(
  "dnsssssssoussussssssssusssssssss6aacd68baa8b8666555666666678f6cad67777777777777777777777878djde6" +
    "f56565666577666567655677777fbedskmkkmmmnmnnnnnonoomnonnnnlmnmnnomlkmmnnlnmmolmnnllmlnmnnkmmmnmmn" +
    "qqkjmnmpqqqrrqopjlqrrqrollqqsrrrkoklmllnmmppooqnqrqqrrrrrsrrrrrqu",
  (digit) => Number.parseInt(digit, 36),
);
const EOS = 256;

export const codes = codesOf(lengths);

/** Maximum number of padding bits at the end of a Huffman-coded HPACK string. Padding bits are all ones. */
const PADDING_BITS_MAX = 7;
/** Length of the shortest Huffman code, in bits. */
const CODE_BITS_MIN = 5;

/**
 * The Huffman decoder is a state machine that consumes four bits per step. Each state is an inner node of the
 * code tree.
 *
 * The table entry `steps[state << 4 | nibble]` packs three things: the next state (low byte), the flag EMITS
 * if a symbol was completed, and that symbol (higher bits). The entry is INVALID if the symbol is the
 * end-of-string marker.
 *
 * A table for whole bytes would be a third faster, but its 256 KiB would push other data out of the CPU
 * caches.
 */
const EMITS = 0x100;
const SYMBOL_SHIFT = 9;
const INVALID = -1;
const { steps, isEnd } = createMachine();

/** Reusable output buffer for Huffman decoding. Strings that might not fit get their own buffer. */
const scratch = Buffer.alloc(4_096);

/** Decodes `source[start, end)` to a latin1 string. Throws HpackError if the encoding is invalid. */
export function huffmanDecode(source: Buffer, start: number, end: number): string {
  const lengthMax = lengthMaxOf(start, end);
  const target = lengthMax <= scratch.length ? scratch : Buffer.allocUnsafe(lengthMax);
  return latin1Of(target, 0, decodeInto(target, source, start, end));
}

/** Validates the Huffman-coded HPACK string in `source[start, end)` and returns its decoded length. */
export function huffmanDecodedLength(source: Buffer, start: number, end: number): number {
  const lengthMax = lengthMaxOf(start, end);
  const target = lengthMax <= scratch.length ? scratch : Buffer.allocUnsafe(lengthMax);
  return decodeInto(target, source, start, end);
}

function lengthMaxOf(start: number, end: number): number {
  return Math.floor(((end - start) * 8) / CODE_BITS_MIN);
}

function decodeInto(target: Buffer, source: Buffer, start: number, end: number): number {
  let length = 0;
  let state = 0;
  for (let at = start; at < end; at++) {
    const byte = source[at]!;
    const high = steps[(state << 4) | (byte >>> 4)]!;
    if (high < 0) throw new HpackError("Huffman string contains EOS");
    if ((high & EMITS) !== 0) target[length++] = high >>> SYMBOL_SHIFT;
    const low = steps[((high & 0xff) << 4) | (byte & 0xf)]!;
    if (low < 0) throw new HpackError("Huffman string contains EOS");
    if ((low & EMITS) !== 0) target[length++] = low >>> SYMBOL_SHIFT;
    state = low & 0xff;
  }
  if (isEnd[state] === 0)
    throw new HpackError("a Huffman-encoded HTTP/2 header name or value has invalid padding");
  return length;
}

function codesOf(lengths: Uint8Array): Uint32Array {
  const codes = new Uint32Array(lengths.length);
  const order = [...lengths.keys()].sort((a, b) => lengths[a]! - lengths[b]! || a - b);
  let code = 0;
  let length = 0;
  for (const symbol of order) {
    code <<= lengths[symbol]! - length;
    length = lengths[symbol]!;
    codes[symbol] = code++;
  }
  return codes;
}

/**
 * Builds the transition table of the Huffman decoder. Its states are the 256 inner nodes of the code tree, so
 * a state fits in a byte. State 0 is the root.
 */
function createMachine(): { readonly steps: Int32Array; readonly isEnd: Uint8Array } {
  const nodeCount = lengths.length - 1;
  // The two children of each node. A child is an inner node's number, or -1 - symbol for a leaf.
  const children = new Int16Array(nodeCount * 2);
  let count = 1;
  for (let symbol = 0; symbol < lengths.length; symbol++) {
    let node = 0;
    for (let shift = lengths[symbol]! - 1; shift > 0; shift--) {
      const at = node * 2 + ((codes[symbol]! >>> shift) & 1);
      if (children[at] === 0) children[at] = count++;
      node = children[at]!;
    }
    children[node * 2 + (codes[symbol]! & 1)] = -1 - symbol;
  }

  const steps = new Int32Array(nodeCount << 4);
  for (let at = 0; at < steps.length; at++) {
    let node = at >>> 4;
    let emitted = 0;
    for (let shift = 3; shift >= 0 && node !== INVALID; shift--) {
      const next = children[node * 2 + ((at >>> shift) & 1)]!;
      if (next >= 0) node = next;
      else if (next === -1 - EOS) node = INVALID;
      else {
        emitted = EMITS | ((-1 - next) << SYMBOL_SHIFT);
        node = 0;
      }
    }
    steps[at] = node === INVALID ? INVALID : node | emitted;
  }

  const isEnd = new Uint8Array(nodeCount);
  for (let node = 0, bits = 0; bits <= PADDING_BITS_MAX; bits++, node = children[node * 2 + 1]!)
    isEnd[node] = 1;
  return { steps, isEnd };
}
