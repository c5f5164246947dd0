/** Encodes the `grpc-message` trailer, which carries the text of a gRPC error. */

/**
 * Matches text that needs no encoding: printable ASCII without "%", and without leading or trailing spaces,
 * which a header value would lose.
 */
const plain = /^(?! )[\x20-\x24\x26-\x7e]*(?<! )$/;

/**
 * Percent-encodes a status message as specified in "gRPC over HTTP2" (Status-Message). If any byte needs
 * encoding, spaces are encoded too.
 */
export function percentEncoded(text: string): string {
  if (plain.test(text)) return text;
  let encoded = "";
  for (const byte of Buffer.from(text, "utf8")) {
    encoded +=
      byte > 0x20 && byte <= 0x7e && byte !== 0x25
        ? String.fromCharCode(byte)
        : `%${byte.toString(16).toUpperCase().padStart(2, "0")}`;
  }
  return encoded;
}
