/** Formats data as YAML. Import this module only when it is needed, because it loads the YAML library. */

import { Document, Scalar, visit } from "yaml";
import { type StringifyContext, stringifyString } from "yaml/util";

/** Characters that YAML parsers reject or normalize, or that a terminal interprets. */
const unsafeCharacters =
  // biome-ignore lint/suspicious/noControlCharactersInRegex: control characters are what must be escaped
  /[\u0000-\u0009\u000b-\u001f\u007f-\u009f\u200e\u200f\u2028-\u202e\u2066-\u2069\ufeff\ufffe\uffff]/g;

const documentOptions = { compat: "yaml-1.1", aliasDuplicateObjects: false };
const textOptions = { lineWidth: 0, doubleQuotedAsJSON: true };

/**
 * Returns `data` as one YAML document that ends with a newline and contains no control characters. Strings
 * that YAML 1.1 or 1.2 would read as another type, such as `no` or `1e3`, are quoted.
 */
export function toYaml(data: unknown): string {
  const document = new Document(data, documentOptions);
  visit(document, {
    Scalar(position, node) {
      if (typeof node.value === "string" && needsDoubleQuotes(node.value, position === "key"))
        node.type = Scalar.QUOTE_DOUBLE;
    },
  });
  return escapeUnsafe(document.toString(textOptions));
}

function needsDoubleQuotes(text: string, isKey: boolean): boolean {
  const isBlock = !isKey && text.includes("\n");
  const isRisky = isBlock
    ? /^\s|[^\S\n]\n|\s\n$|[^\S\n]$/.test(text)
    : text.includes("\n") || text === "<<" || text === "=";
  return isRisky || text.search(unsafeCharacters) >= 0;
}

function escapeUnsafe(yaml: string): string {
  return yaml.replace(
    unsafeCharacters,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

/** What the library needs to write a string of a block mapping outside a document. */
const stringContext = {
  actualString: true,
  anchors: new Set(),
  doc: new Document(undefined, documentOptions),
  flowCollectionPadding: " ",
  implicitKey: false,
  indent: "",
  indentStep: "  ",
  inFlow: null,
  options: { ...textOptions, blockQuote: true, defaultStringType: Scalar.PLAIN },
} as StringifyContext;

/** Matches words and paths, which have none of the characters that YAML gives a meaning. */
const simpleText = /^[\w/][\w ./+=@,()-]*(?<! )$/;
const { tags, compat } = stringContext.doc.schema;
/** Matches the texts that the library would read as another type than a string. */
const otherType = new RegExp(
  [...tags, ...(compat ?? [])].flatMap(({ test }) => test?.source ?? []).join("|"),
);

/**
 * Returns a string as {@link toYaml} writes it in a mapping. That takes a fraction of the time of a document, which matters for a long list.
 * @param indent - The indentation of the mapping's keys.
 */
export function yamlString(text: string, indent: string, isKey = false): string {
  if (simpleText.test(text) && !otherType.test(text)) return text;
  if (needsDoubleQuotes(text, isKey)) return escapeUnsafe(JSON.stringify(text));
  stringContext.implicitKey = isKey;
  stringContext.indent = `${indent}  `;
  return stringifyString({ value: text } as Scalar, stringContext);
}
