/** The YAML format: one mapping from each key to its value. */

import { isMap, isNode, isScalar, LineCounter, parseDocument } from "yaml";
import { toYaml } from "../../cli/output/yaml.ts";
import { inputError } from "../../plan/index.ts";
import {
  assertEntrySize,
  CLOSING_COMMENT,
  type Entry,
  type Format,
  forEachLine,
  keyText,
  openingComments,
  readComment,
} from "./entry.ts";
import { fromMapping, toMappedValue } from "./json.ts";
import type { Source } from "./source.ts";

/**
 * `import` parses YAML in sections of about this many characters, because the YAML library holds the whole
 * text that it is given in memory.
 */
const SECTION_LENGTH = 65_536;

/** Matches a line of YAML input that starts a new key of the top-level mapping. */
const startsKey = /^(?![\s#]|[:-](\s|$)|---|\.\.\.)./s;

export const yamlMapping: Format = {
  opening: (point) => `---\n${openingComments(point)}`,
  separator: "",
  closing: `${CLOSING_COMMENT}\n`,
  recordsLeases: false,
  recordsSource: true,
  write: ({ key, value }) => toYaml(new Map([[keyText(key), toMappedValue(value)]])),
  async read(chunks, sink) {
    let section = "";
    let firstLine = 1;
    let source: Source | undefined;
    const add = (entry: Entry): void => sink.add({ ...entry, ...source });
    const readPending = (): void => {
      if (readSection(section, firstLine, add)) sink.hasContainer = true;
    };
    await forEachLine(chunks, (text, line) => {
      if (section.length > SECTION_LENGTH && startsKey.test(text)) {
        readPending();
        section = "";
        firstLine = line;
      }
      source = readComment(text, line, sink) ?? source;
      section += `${text}\n`;
      assertEntrySize(section.length, firstLine);
    });
    readPending();
  },
};

/** Passes the entries of a YAML mapping to `add`. Returns false if the text has only comments and white space. */
function readSection(text: string, firstLine: number, add: (entry: Entry) => void): boolean {
  const lineCounter = new LineCounter();
  const lineAt = (offset = 0): number => firstLine - 1 + lineCounter.linePos(offset).line;
  // The failsafe schema reads every scalar as the text that was written, so that 010 and 1.10 are preserved.
  const options = { schema: "failsafe", uniqueKeys: false, prettyErrors: false, lineCounter } as const;
  const document = parseDocument(text, options);
  const [problem] = [...document.errors, ...document.warnings];
  if (problem !== undefined) throw inputError(lineAt(problem.pos[0]), `invalid YAML: ${problem.message}`);
  const { contents } = document;
  if (contents === null || (isScalar(contents) && contents.source === "")) return false;
  if (!isMap(contents)) {
    const hint = "correct the input, or select its format with --format";
    throw inputError(lineAt(contents.range[0]), "the input is not a YAML mapping of keys to values", hint);
  }
  const plain = (node: unknown): unknown =>
    isScalar(node) ? node.value : isMap(node) ? node.toJSON() : null;
  for (const { key, value } of contents.items) {
    add(fromMapping(plain(key), plain(value), lineAt(isNode(key) ? key.range[0] : undefined)));
  }
  return true;
}
