/** Reads the YAML files that users bring. Import this module only when it is needed, because it loads the YAML library. */

import {
  Composer,
  type CST,
  type Document,
  type DocumentOptions,
  isAlias,
  isPair,
  isScalar,
  Lexer,
  LineCounter,
  type Pair,
  type ParsedNode,
  type ParseOptions,
  Parser,
  type SchemaOptions,
  type YAMLError,
} from "yaml";
import { limits } from "../limits.ts";
import { DocumentError, tooDeepError } from "./document-error.ts";

export interface YamlOptions extends ParseOptions, DocumentOptions, SchemaOptions {
  /** Ignores unknown tags and every document after the first, as etcd does in its config file. */
  readonly isLenient?: boolean;
}

export interface YamlSection {
  readonly document: Document.Parsed;
  /** Returns the number of the line in the file for an offset in the section. */
  lineAt(offset: number): number;
}

/**
 * Parses a file with one document. Empty documents before and after it are ignored.
 * @throws DocumentError if the text is not YAML, has a tag that the schema lacks, or exceeds a limit.
 */
export function readYaml(text: string, options: YamlOptions = {}): Document.Parsed {
  return new YamlReader(options).read(text, 1).document;
}

/** Converts the result of {@link readYaml} to objects and arrays. The reader's limit for aliases replaces the library's. */
export function yamlValue(document: Document): unknown {
  return document.toJS({ maxAliasCount: -1 });
}

/** The size of a node after the expansion of its aliases. */
interface Size {
  values: number;
  textLength: number;
  depth: number;
}

type Child = ParsedNode | Pair<ParsedNode, ParsedNode | null> | null;

/** Reads a file in sections, each of which is valid YAML. An alias may refer to an anchor in an earlier section. */
export class YamlReader {
  readonly #options: YamlOptions;
  readonly #anchors = new Map<string, Size>();
  /** What all aliases have added so far. */
  readonly #added = { values: 0, textLength: 0 };
  #fileLength = 0;

  constructor(options: YamlOptions) {
    this.#options = options;
  }

  /** Parses the next section, which starts on the line `firstLine`, like {@link readYaml}. */
  read(text: string, firstLine: number): YamlSection {
    const { isLenient = false, ...options } = this.#options;
    const lines = new LineCounter();
    const lineAt = (offset: number): number => firstLine - 1 + lines.linePos(offset).line;
    // By default, the library resolves tags such as !!binary and !!timestamp even if the schema lacks them.
    const composer = new Composer({ resolveKnownTags: false, ...options });
    let document: Document.Parsed | undefined;
    for (const next of composer.compose(tokensOf(text, lines, lineAt), true, text.length)) {
      const problem = next.errors[0] ?? (isLenient ? undefined : next.warnings[0]);
      if (problem !== undefined) throw toDocumentError(problem, text, lineAt(problem.pos[0]));
      if (document === undefined || isEmptyDocument(document)) document = next;
      else if (!isEmptyDocument(next)) {
        const line = lineAt(next.range[0]);
        throw new DocumentError(
          line,
          "a second YAML document starts here",
          "put each document in its own file",
        );
      }
      if (isLenient) break;
    }
    this.#fileLength += text.length;
    this.#measure(document!.contents, lineAt);
    return { document: document!, lineAt };
  }

  /** Checks the limits without expanding any alias. */
  #measure(node: Child, lineAt: YamlSection["lineAt"]): Size {
    const size = { values: 0, textLength: 0, depth: 0 };
    if (node === null) return size;
    if (isPair(node)) {
      const key = this.#measure(node.key, lineAt);
      const value = this.#measure(node.value, lineAt);
      return {
        values: key.values + value.values - 1,
        textLength: key.textLength + value.textLength,
        depth: Math.max(key.depth, value.depth),
      };
    }
    if (isAlias(node)) return this.#expand(node.source, lineAt(node.range[0]));
    // An alias within the node of its anchor has no finite value.
    if (node.anchor !== undefined) this.#anchors.delete(node.anchor);
    size.values = 1;
    if (isScalar(node)) size.textLength = node.source.length;
    else {
      for (const item of node.items) {
        const { values, textLength, depth } = this.#measure(item, lineAt);
        size.values += values;
        size.textLength += textLength;
        size.depth = Math.max(size.depth, depth);
      }
      if (++size.depth > limits.documentDepthMax) throw tooDeepError(lineAt(node.range[0]));
    }
    if (node.anchor !== undefined) this.#anchors.set(node.anchor, size);
    return size;
  }

  #expand(anchor: string, line: number): Size {
    const size = this.#anchors.get(anchor);
    if (size === undefined) {
      const problem = `the alias *${anchor} refers to no earlier anchor`;
      throw new DocumentError(line, problem, "if it is text, put it in quotes");
    }
    this.#added.values += size.values;
    this.#added.textLength += size.textLength;
    const scale = Math.max(1, this.#fileLength / limits.yamlAliasScaleLength);
    for (const [added, max, unit] of [
      [this.#added.values, limits.yamlAliasValuesMax, "values"],
      [this.#added.textLength, limits.yamlAliasTextLengthMax, "characters"],
    ] as const) {
      if (added <= scale * max) continue;
      const problem = `the YAML aliases expand to more than the limit of ${Math.floor(scale * max)} ${unit}`;
      throw new DocumentError(line, problem, "use fewer aliases, or fewer aliases within anchored values");
    }
    return size;
  }
}

/** Returns true if a document has nothing but comments and white space. */
export function isEmptyDocument({ contents }: Document.Parsed): boolean {
  return contents === null || (isScalar(contents) && contents.type === "PLAIN" && contents.source === "");
}

/** Runs the library's parser, and stops it before deep nesting has used much memory or overflows the stack. */
function* tokensOf(text: string, lines: LineCounter, lineAt: YamlSection["lineAt"]): Generator<CST.Token> {
  const parser = new Parser(lines.addNewLine);
  lines.addNewLine(0);
  for (const lexeme of new Lexer().lex(text)) {
    yield* parser.next(lexeme);
    // Besides the collections, the stack has the document and a scalar.
    if (parser.stack.length > limits.documentDepthMax + 2) throw tooDeepError(lineAt(parser.offset));
  }
  yield* parser.end();
}

function toDocumentError({ code, message, pos }: YAMLError, text: string, line: number): DocumentError {
  if (code !== "TAG_RESOLVE_FAILED") return new DocumentError(line, message);
  // What looks like another tag may be a password that starts with "!".
  const tag = /^!![a-z]+$/.exec(text.slice(...pos))?.[0];
  return new DocumentError(
    line,
    `${tag === undefined ? "a YAML tag, which starts with !," : `the YAML tag ${tag}`} is not supported here`,
    tag === "!!binary"
      ? "write the base64 text on one line in a field named valueB64"
      : "remove the tag; if it is part of the text, put the text in quotes",
  );
}
