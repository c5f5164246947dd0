/**
 * Splits a YAML mapping of any size into sections that can be parsed one at a time, because the YAML library holds the
 * whole text that it is given in memory. A section that starts within nested mappings repeats the lines with their names.
 */

import { inputError } from "../../plans/index.ts";
import { assertEntrySize } from "./entry.ts";

/** Length, in characters, from which a section ends before the next top-level key. */
const SECTION_LENGTH = 65_536;
/** Length from which a section also ends within a nested mapping. */
const NESTED_SECTION_LENGTH = 1_048_576;

/** Matches a line that starts with a quoted or plain key of a block mapping. It captures the key and the text after its colon. */
const keyLine =
  /^ *("[^"\\]*(?:\\.[^"\\]*)*"|'[^']*'(?:'[^']*')*|(?![-?:]\s)[^\s"'#&*!|>[{](?:(?!\s#).)*?):(?=\s|$)(.*)/s;

/** The document, or a line that the following lines belong to as long as they are indented further. */
interface Parent {
  readonly text: string;
  readonly indent: number;
  /** The indentation of the first line within the parent. */
  childIndent?: number;
  /** True if the parent's value is a block mapping that means the same in two parts. */
  isDivisible: boolean;
  isDivided?: boolean;
}

export class YamlSplitter {
  readonly #onSection: (text: string, firstLine: number) => void;
  #parents = [documentParent()];
  #section = "";
  #firstLine = 1;

  /** `onSection` receives each section. Its line numbers, counted from `firstLine`, are those of the input. */
  constructor(onSection: (text: string, firstLine: number) => void) {
    this.#onSection = onSection;
  }

  addLine(text: string, line: number): void {
    if (/^(---|\.\.\.)(\s|$)/.test(text)) {
      this.#parents = [documentParent()];
      this.#parents[0]!.isDivisible = isBlank(text.slice(3));
    } else if (!isBlank(text)) this.#enter(text, line);
    this.#section += `${text}\n`;
    assertEntrySize(this.#section.length, this.#firstLine);
  }

  end(): void {
    this.#onSection(this.#section, this.#firstLine);
  }

  #enter(text: string, line: number): void {
    const parents = this.#parents;
    const indent = text.search(/[^ ]/);
    while (parents.at(-1)!.indent >= indent) parents.pop();
    const parent = parents.at(-1)!;
    const [, key, rest] = keyLine.exec(text) ?? [];
    if (key === "<<" && parent.isDivided) {
      const problem = "the merge key << is too far from the start of its mapping";
      throw inputError(line, problem, "make it the first key of the mapping");
    }
    // The meaning of these two keys depends on the others in their mapping.
    if (key === "<<" || key?.includes("valueB64")) parent.isDivisible = false;
    if (parent.childIndent === undefined) {
      parent.childIndent = indent;
      parent.isDivisible &&= key !== undefined;
    } else if (key !== undefined && indent === parent.childIndent) this.#divideIfLarge(line);
    parents.push({ text, indent, isDivisible: rest !== undefined && isBlank(rest) });
  }

  #divideIfLarge(line: number): void {
    const parents = this.#parents;
    const length = parents.length === 1 ? SECTION_LENGTH : NESTED_SECTION_LENGTH;
    if (this.#section.length <= length || !parents.every((parent) => parent.isDivisible)) return;
    this.end();
    for (const parent of parents) parent.isDivided = true;
    const names = parents.slice(1);
    this.#section = names.map(({ text }) => `${text}\n`).join("");
    this.#firstLine = line - names.length;
  }
}

function documentParent(): Parent {
  return { text: "", indent: -1, isDivisible: true };
}

function isBlank(text: string): boolean {
  return /^[ \t]*(#|$)/.test(text);
}
