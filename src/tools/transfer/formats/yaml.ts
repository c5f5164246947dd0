/** The YAML format: one mapping from each key to its value. `import` also accepts nested mappings. */

import {
  isAlias,
  isMap,
  isScalar,
  isSeq,
  LineCounter,
  type Pair,
  type ParsedNode,
  parseDocument,
  type Scalar,
} from "yaml";
import { toYaml } from "../../../lib/text/yaml.ts";
import { inputError } from "../../plan-runner/index.ts";
import {
  assertEntrySize,
  CLOSING_COMMENT,
  type Format,
  forEachLine,
  keyText,
  openingComments,
  readComment,
} from "./entry.ts";
import { toMappedValue } from "./json.ts";
import type { Source } from "./source.ts";
import { addField, type Field, type Tree } from "./tree.ts";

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
  write: ({ key, value }) => toYaml(new Map([[keyText(key), toMappedValue(value)]])),
  async read(chunks, sink) {
    let section = "";
    let firstLine = 1;
    let source: Source | undefined;
    const anchors = new Map<string, Tree>();
    const readPending = (): void => {
      const fields = parseSection(section, firstLine, anchors);
      if (fields === undefined) return;
      sink.hasContainer = true;
      for (const field of fields) addField(sink, field, source);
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

/**
 * Returns the fields of a YAML mapping, or undefined if the text has only comments and white space.
 * @param anchors - The values that the earlier sections have named. This section's are added.
 */
function parseSection(text: string, firstLine: number, anchors: Map<string, Tree>): Field[] | undefined {
  const lineCounter = new LineCounter();
  const lineAt = (offset = 0): number => firstLine - 1 + lineCounter.linePos(offset).line;
  // The failsafe schema reads every scalar as the text that was written, so that 010 and 1.10 are preserved.
  const options = { schema: "failsafe", uniqueKeys: false, prettyErrors: false, lineCounter } as const;
  const document = parseDocument(text, options);
  const [problem] = [...document.errors, ...document.warnings];
  if (problem?.code === "MULTIPLE_DOCS")
    throw inputError(
      lineAt(problem.pos[0]),
      "a second YAML document starts here",
      "import one document at a time",
    );
  if (problem !== undefined) throw inputError(lineAt(problem.pos[0]), `invalid YAML: ${problem.message}`);
  const { contents } = document;
  if (contents === null || (isScalar(contents) && contents.source === "")) return undefined;
  if (!isMap(contents)) {
    const hint = "correct the input, or add --format env if it has NAME=VALUE lines";
    throw inputError(lineAt(contents.range[0]), "the input is not a YAML mapping of keys to values", hint);
  }
  return new TreeBuilder(anchors, lineAt).fieldsOf(contents.items);
}

/** Converts YAML nodes to trees, and resolves aliases and merge keys (`<<`). */
class TreeBuilder {
  readonly #anchors: Map<string, Tree>;
  readonly #lineAt: (offset: number) => number;

  constructor(anchors: Map<string, Tree>, lineAt: (offset: number) => number) {
    this.#anchors = anchors;
    this.#lineAt = lineAt;
  }

  fieldsOf(pairs: readonly Pair<ParsedNode, ParsedNode | null>[]): Field[] {
    const fields: Field[] = [];
    const merged: Tree[] = [];
    for (const pair of pairs) {
      const line = this.#lineAt(pair.key.range[0]);
      if (!isScalar(pair.key)) throw inputError(line, "the key is not a string");
      const value = this.#treeOf(pair.value);
      if (plainText(pair.key) === "<<") {
        merged.push(...(value.kind === "list" ? value.items : [value]));
        if (merged.some(({ kind }) => kind !== "mapping"))
          throw inputError(line, "the value of << is not a mapping or a list of mappings");
      } else fields.push({ name: String(pair.key.value), value, line });
    }
    // A mapping's own fields take precedence over merged ones, and earlier merged fields over later ones.
    for (const field of merged.flatMap((tree) => (tree.kind === "mapping" ? tree.fields : [])))
      if (!fields.some(({ name }) => name === field.name)) fields.push(field);
    return fields;
  }

  #treeOf(node: ParsedNode | null): Tree {
    if (node === null) return { kind: "literal", text: "null" };
    if (isAlias(node)) {
      const tree = this.#anchors.get(node.source);
      if (tree !== undefined) return tree;
      const problem = `the alias *${node.source} refers to no earlier anchor`;
      throw inputError(this.#lineAt(node.range[0]), problem, "if it is text, put it in quotes");
    }
    let tree: Tree;
    if (isMap(node)) tree = { kind: "mapping", fields: this.fieldsOf(node.items) };
    else if (isSeq(node)) tree = { kind: "list", items: node.items.map((item) => this.#treeOf(item)) };
    else tree = scalarOf(node);
    if (node.anchor !== undefined) this.#anchors.set(node.anchor, tree);
    return tree;
  }
}

function scalarOf(node: Scalar): Tree {
  const text = String(node.value);
  if (plainText(node) === undefined) return { kind: "string", text };
  if (/^(|~|null|Null|NULL)$/.test(text)) return { kind: "literal", text: "null" };
  const isLiteral = /^(true|false|-?(0|[1-9]\d*)(\.\d+)?([eE][-+]?\d+)?)$/.test(text);
  return { kind: isLiteral ? "literal" : "string", text };
}

/** Returns the text of a scalar, or undefined if quotes, a block or a tag mark it as a string. */
function plainText({ type, tag, value }: Scalar): string | undefined {
  return type === "PLAIN" && tag === undefined ? String(value) : undefined;
}
