/** The YAML format: one mapping from each key to its value. `import` also accepts nested mappings. */

import { isAlias, isMap, isScalar, isSeq, type Pair, type ParsedNode, type Scalar } from "yaml";
import { toUtf8IfValid } from "../../../lib/bytes.ts";
import type { Field, Tree } from "../../../lib/documents/tree.ts";
import { isEmptyDocument, YamlReader, type YamlSection } from "../../../lib/documents/yaml-reader.ts";
import { toYaml, yamlString } from "../../../lib/text/yaml.ts";
import type { KeyMessage } from "../../framework/output/key-json.ts";
import { yamlField } from "../../framework/output/key-yaml.ts";
import { linesLayout } from "../../framework/output/list-text.ts";
import { inputError } from "../../plans/index.ts";
import { commentedLayout, type Format, forEachLine, nameOf, parsingAs, readComment } from "./entry.ts";
import type { Source } from "./source.ts";
import { addField, toMappedValue } from "./tree.ts";
import { YamlSplitter } from "./yaml-splitter.ts";

export const yamlMapping: Format = {
  recordsLeases: false,
  layout(context) {
    const layout = commentedLayout(context, pairText);
    return { ...layout, opening: `---\n${layout.opening}` };
  },
  plainLayout: () => linesLayout(pairText),
  async read(chunks, sink) {
    let source: Source | undefined;
    const anchors = new Map<string, Tree>();
    // The failsafe schema reads every scalar as the text that was written, so that 010 and 1.10 are preserved.
    const reader = new YamlReader({ schema: "failsafe", uniqueKeys: false });
    const splitter = new YamlSplitter((text, firstLine) => {
      const section = parsingAs("YAML", undefined, () => reader.read(text, firstLine));
      if (isEmptyDocument(section.document)) return;
      sink.hasContainer = true;
      for (const field of fieldsOf(section, anchors)) addField(sink, field, source);
    });
    await forEachLine(chunks, (text, line) => {
      splitter.addLine(text, line);
      source = readComment(text, line, sink) ?? source;
    });
    splitter.end();
  },
};

/** YAML needs another syntax for a longer key. */
const IMPLICIT_KEY_LENGTH_MAX = 1_024;

function pairText({ key, value }: KeyMessage): string {
  const name = yamlString(nameOf(key), "", true);
  if (name.length > IMPLICIT_KEY_LENGTH_MAX) return toYaml(new Map([[nameOf(key), toMappedValue(value)]]));
  const text = toUtf8IfValid(value);
  return text === undefined
    ? `${name}:\n${yamlField("value", value, "  ")}`
    : `${name}: ${yamlString(text, "")}\n`;
}

/**
 * Returns the fields of a YAML mapping.
 * @param anchors - The values that the earlier sections have named. This section's are added.
 */
function fieldsOf({ document, lineAt }: YamlSection, anchors: Map<string, Tree>): Field[] {
  const contents = document.contents!;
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
    let merged: readonly Tree[] = [];
    for (const pair of pairs) {
      const line = this.#lineAt(pair.key.range[0]);
      if (!isScalar(pair.key)) throw inputError(line, "the key is not a string");
      if (pair.key.anchor !== undefined) this.#anchors.set(pair.key.anchor, scalarOf(pair.key));
      const value = this.#treeOf(pair.value);
      if (plainText(pair.key) === "<<") {
        merged = merged.concat(value.kind === "list" ? value.items : value);
        if (merged.some(({ kind }) => kind !== "mapping"))
          throw inputError(line, "the value of << is not a mapping or a list of mappings");
      } else fields.push({ name: String(pair.key.value), value, line });
    }
    if (merged.length === 0) return fields;
    // A mapping's own fields take precedence over merged ones, and earlier merged fields over later ones.
    const names = new Set(fields.map(({ name }) => name));
    for (const field of merged.flatMap((tree) => (tree.kind === "mapping" ? tree.fields : []))) {
      if (!names.has(field.name)) fields.push(field);
      names.add(field.name);
    }
    return fields;
  }

  #treeOf(node: ParsedNode | null): Tree {
    if (node === null) return { kind: "literal", text: "null" };
    // The reader has checked that the anchor exists.
    if (isAlias(node)) return this.#anchors.get(node.source)!;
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
