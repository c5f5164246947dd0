/** Formats data as YAML. Import this module only when it is needed, because it loads the YAML library. */

import { Document, Scalar, visit } from "yaml";

/** Characters that YAML parsers reject or normalize, or that a terminal interprets. */
const unsafeCharacters =
  // biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what must be escaped
  /[\u0000-\u0009\u000b-\u001f\u007f-\u009f\u200e\u200f\u2028-\u202e\u2066-\u2069\ufeff\ufffe\uffff]/g;

/**
 * Returns `data` as one YAML document that ends with a newline and contains no control characters. Strings
 * that YAML 1.1 or 1.2 would read as another type, such as `no` or `1e3`, are quoted.
 */
export function toYaml(data: unknown): string {
  const document = new Document(data, { compat: "yaml-1.1", aliasDuplicateObjects: false });
  visit(document, {
    Scalar(position, node) {
      if (typeof node.value !== "string") return;
      const text = node.value;
      const isBlock = position !== "key" && text.includes("\n");
      const isRisky = isBlock ? /^\s|[^\S\n]\n|\s\n$|[^\S\n]$/.test(text) : /\n|^(<<|=)$/.test(text);
      if (isRisky || text.search(unsafeCharacters) >= 0) node.type = Scalar.QUOTE_DOUBLE;
    },
  });
  return document
    .toString({ lineWidth: 0, doubleQuotedAsJSON: true })
    .replace(unsafeCharacters, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`);
}
