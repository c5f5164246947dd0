/**
 * The layout of the appendix, which starts after the last page of the bbolt database:
 *
 *     magic, facts, stamps..., change files..., end, zeros up to a multiple of the page size
 *
 * Each part after the magic is a frame with its kind (1 byte), its length (6 bytes, big-endian) and its content.
 */

export const MAGIC = Buffer.from("MSHISTORY");
export const FRAME_HEADER_BYTES = 7;

export const frameKind = {
  /** A `BackupHistory`, compressed with Zstandard. */
  facts: 1,
  /**
   * A `StateChunk`, compressed with Zstandard. Its records are rows without keys and values. The stamp and the streak of a row apply
   * to all versions from its revision and sub-revision up to those of the next row.
   */
  stamps: 2,
  /** The bytes of one change file. */
  changeFile: 3,
  end: 4,
} as const;

export function encodeFrameHeader(kind: number, length: number): Buffer {
  const header = Buffer.alloc(FRAME_HEADER_BYTES, kind);
  header.writeUIntBE(length, 1, 6);
  return header;
}

export function decodeFrameHeader(header: Buffer): { readonly kind: number; readonly length: number } {
  return { kind: header.readUInt8(0), length: header.readUIntBE(1, 6) };
}
