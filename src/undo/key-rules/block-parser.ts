/**
 * Finds the blocks of a text without knowing its format. A line belongs to the less indented line above it, to its `[section]`, and to
 * its YAML document and list item. Blank lines and comments are left out, because their indentation has no meaning.
 */

const TAB_COLUMNS = 8;

/** A line, or the dash of a list item. The rest of the dash's line is the first child of the item. */
interface Head {
  readonly kind: "document" | "section" | "item" | "line";
  readonly column: number;
  /** The text without indentation and without a trailing comment. A list item has the text of its first line. */
  readonly text: string;
}

export interface Block extends Head {
  readonly children: readonly Block[];
  /** The number of blocks in this one, at any depth. */
  readonly size: number;
  /** A number that is equal for two blocks of one parser if they have equal contents. */
  readonly contentId: number;
}

/** The start of a YAML document. The first document of a text can omit it. */
const DOCUMENT_START: Head = { kind: "document", column: 0, text: "---" };

interface OpenBlock extends Head {
  readonly children: Block[];
  readonly parent?: OpenBlock;
}

export class BlockParser {
  readonly #contentIds = new Map<string, number>();

  /** Returns a block that contains the whole text. */
  parse(lines: readonly string[]): Block {
    const root: OpenBlock = { kind: "document", column: -1, text: "", children: [] };
    const heads = lines.flatMap(headsOf);
    if (heads[0]?.kind !== "document") heads.unshift(DOCUMENT_START);
    let open = root;
    for (const head of heads) {
      while (open.parent && !contains(open, head)) open = this.#closeInto(open.parent, open);
      open = { ...head, children: [], parent: open };
    }
    while (open.parent) open = this.#closeInto(open.parent, open);
    return this.#close(root);
  }

  #closeInto(parent: OpenBlock, child: OpenBlock): OpenBlock {
    parent.children.push(this.#close(child));
    return parent;
  }

  #close({ kind, column, text, children }: OpenBlock): Block {
    const content = `${column} ${children.map(({ contentId }) => contentId)} ${text}`;
    const contentId = this.#contentIds.get(content) ?? this.#contentIds.size;
    this.#contentIds.set(content, contentId);
    const size = children.reduce((sum, child) => sum + 1 + child.size, 0);
    const firstLine = kind === "item" ? children[0] : undefined;
    return { kind, column, text: firstLine?.text ?? text, children, size, contentId };
  }
}

/** Returns the name of the setting in a line, which starts after the dashes of list items and ends at an equals sign or a colon. */
export function settingNameOf(line: string): string {
  return line
    .replace(/[=:].*/s, "")
    .replace(/^[\s-]*\s/, "")
    .trim();
}

function headsOf(line: string): Head[] {
  const content = line.trimStart();
  if (/^[#;]/.test(content)) return [];
  const heads: Head[] = [];
  const indentation = line.slice(0, line.length - content.length);
  const start = indentation.replaceAll("\t", " ".repeat(TAB_COLUMNS)).length;
  const code = content.replace(/\s[#;].*/s, "").trimEnd();
  let offset = 0;
  for (const [dash] of code.matchAll(/-(?:\s+|$)/gy)) {
    heads.push({ kind: "item", column: start + offset, text: "-" });
    offset += dash.length;
  }
  const text = code.slice(offset);
  if (text !== "") heads.push({ kind: kindOf(text), column: start + offset, text });
  return heads;
}

function kindOf(text: string): Head["kind"] {
  if (text === DOCUMENT_START.text) return "document";
  return text.startsWith("[") && text.endsWith("]") ? "section" : "line";
}

/** Returns whether `next` continues the block that `parent` has started. */
function contains(parent: Head, next: Head): boolean {
  if (next.column !== parent.column) return next.column > parent.column;
  if (next.kind === "document") return false;
  switch (parent.kind) {
    case "document":
      return true;
    case "section":
      return next.kind !== "section" || isSubtable(parent.text, next.text);
    case "line":
      // A brace on its own line opens the block that the line above names.
      if (next.text === "{") return /\p{L}/u.test(parent.text);
      // YAML permits a list that is not indented under its key. The key can have an anchor or a tag.
      return next.kind === "item" && /:(?: [&!]\S+)?$/.test(parent.text);
    case "item":
      return false;
  }
}

/** In TOML, `[servers.tls]` belongs to the last `[[servers]]` above it. */
function isSubtable(parent: string, header: string): boolean {
  return parent.startsWith("[[") && header.replace(/^\[+/, "").startsWith(`${parent.slice(2, -2)}.`);
}
