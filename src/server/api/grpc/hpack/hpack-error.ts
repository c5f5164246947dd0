/**
 * Thrown for a header block that cannot be decoded. The dynamic tables of the two endpoints are then out of
 * sync, so the connection must be closed with COMPRESSION_ERROR (RFC 9113 section 4.3).
 */
export class HpackError extends Error {
  override readonly name = "HpackError";
}
