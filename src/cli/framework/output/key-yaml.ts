/** Writes keys and values as YAML text, without a document for each. Import this module only when it is needed, because it loads the YAML library. */

import { type ByteString, toBase64, toUtf8IfValid } from "../../../lib/bytes.ts";
import { yamlString } from "../../../lib/text/yaml.ts";

/** Returns the line `NAME: text` of a mapping, or `NAMEB64: base64` if the bytes are not valid UTF-8. */
export function yamlField(name: string, bytes: ByteString, indent: string): string {
  const text = toUtf8IfValid(bytes);
  return `${indent}${name}${text === undefined ? "B64" : ""}: ${yamlString(text ?? toBase64(bytes), indent)}\n`;
}
