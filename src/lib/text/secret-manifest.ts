/**
 * Finds the manifest of a Secret in JSON or YAML. A reference to a Secret has the same `kind`, but no data.
 *
 * A text with both that kind and a field for data counts as a Secret, unless its structure shows that they belong to different
 * objects. Syntax that this module does not follow is therefore masked. It uses no YAML parser, because every page of the web
 * console would have to load that, and because templates and fragments do not parse.
 */

/** The two fields at any depth of quoting, where a line break is an escape. The items of a SecretList have no kind of their own. */
const KIND = /kind\\*["']*\s*:(?:\s|\\[nrt]?|["']|[!&]\S{1,64}\s){1,1000}Secret(?:List)?(?![\w-])/;
/** In protobuf, the byte before a text is its length, which can look like one letter. YAML's merge key `<<` can bring in data. */
const DATA = /(?:(?<![a-z]{2})data|stringData|<<)\\*["']*\s*:/;

/** A mapping in braces that has no other mapping in it. */
const FLAT_MAPPING = /\{\s*\\*["']?\w+\\*["']?\s*:(?:"[^"{}\n]*"|'[^'{}\n]*'|[^"'{}]){0,1000}\}/g;
/** The indentation of a line of YAML, the dashes that begin items of lists, and the rest. */
const LINE = /^( *)((?:- +){0,20})(.*)/s;
const KIND_FIELD = /^["']?kind["']?: +["']?Secret(?:List)?["']?(?: +#[^:]*)?\s*$/;
const DOCUMENT_START = /^---(?:\s|$)/;
/** Matches a line whose value is in the lines below it. */
const BLOCK_START = /(?:^-|:)(?: +[|>][\d+-]*)?(?: +#[^:]*)?\s*$/;
/** Blank lines, comments, the directives of a template and continued strings can have any indentation. */
const FILLER = /^\s*(?:$|#|\{[{%#]|\\)/;
/** YAML can divide a string in double quotes anywhere, even within a word. */
const ESCAPED_BREAK = /\\\r?\n */g;

/** A mapping in YAML's block style. */
interface Block {
  readonly column: number;
  /** False if the mapping may have begun within an earlier line, as it does in quotes. */
  readonly hasKnownStart: boolean;
  isSecret?: boolean;
  hasData?: boolean;
}

export function hasSecretManifest(text: string): boolean {
  const joined = text.replace(ESCAPED_BREAK, "");
  return isInText(text) || (joined !== text && isInText(joined));
}

function isInText(text: string): boolean {
  if (!KIND.test(text) || !DATA.test(text)) return false;
  try {
    return isInJson(JSON.parse(text));
  } catch {
    // The text is not JSON, or is nested too deeply for the stack.
    return isInYaml(text.replace(FLAT_MAPPING, (mapping) => (DATA.test(mapping) ? mapping : "{}")));
  }
}

function isInJson(json: unknown): boolean {
  if (typeof json === "string") return hasSecretManifest(json);
  if (typeof json !== "object" || json === null) return false;
  const isSecret = "kind" in json && (json.kind === "Secret" || json.kind === "SecretList");
  return isSecret ? DATA.test(JSON.stringify(json)) : Object.values(json).some(isInJson);
}

function isInYaml(text: string): boolean {
  const open: Block[] = [];
  const otherLines: string[] = [];
  let isAtStart = true;
  /** Ends the mappings to the right of a column, and returns whether one of them may be a Secret with data. */
  const closeAfter = (column: number): boolean => {
    while ((open.at(-1)?.column ?? -1) > column) {
      const { isSecret, hasData, hasKnownStart } = open.pop()!;
      if (isSecret && (hasData || !hasKnownStart)) return true;
      if (hasData && open.length > 0) open.at(-1)!.hasData = true;
    }
    return false;
  };
  for (const line of text.split("\n")) {
    const [, indentation = "", dashes = "", content = ""] = LINE.exec(line)!;
    const column = indentation.length + dashes.length;
    if (DOCUMENT_START.test(content)) {
      if (closeAfter(column - 1)) return true;
      isAtStart = true;
    } else if (!FILLER.test(line)) {
      if (closeAfter(indentation.length)) return true;
      if (open.at(-1)?.column !== column) open.push({ column, hasKnownStart: isAtStart || dashes !== "" });
      isAtStart = BLOCK_START.test(content);
    }
    const block = open.at(-1);
    if (block && DATA.test(content)) block.hasData = true;
    if (block && KIND_FIELD.test(content)) block.isSecret = true;
    else otherLines.push(line);
  }
  return closeAfter(-1) || KIND.test(otherLines.join("\n"));
}
