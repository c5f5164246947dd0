/**
 * The env format. `export` writes `NAME=value` lines that a POSIX shell and Node's `--env-file` read alike. A name is a key without the prefix.
 * With `--plain`, it is the name that `run` gives the key.
 *
 * `import` reads a value as Node's `util.parseEnv` does, and rejects one that other common parsers read differently. It does
 * not call that function, which skips invalid lines, cuts a value short at an inner quote, and differs between releases of Node.
 */

import { type ByteString, toBytes, toUtf8IfValid } from "../../../lib/bytes.ts";
import { assertEndsWithSlash, KeyVariables } from "../../framework/key-variables.ts";
import type { KeyMessage } from "../../framework/output/key-json.ts";
import { linesLayout } from "../../framework/output/list-text.ts";
import { inputError } from "../../plans/index.ts";
import {
  assertEntrySize,
  commentedLayout,
  type Format,
  forEachLine,
  SourceComments,
  unrepresentable,
} from "./entry.ts";

/** Matches the start of an assignment, and captures the name. */
export const assignment = /^\s*(?:export\s+)?([\w.-]+)\s*=/;

/** A single quote inside single quotes, as a shell reads it. */
const ESCAPED_QUOTE = "'\\''";

const quotingHint = `put the exact value in single quotes, and write each single quote in it as ${ESCAPED_QUOTE}`;

/** Matches the variables that bash or dash compute themselves, so that an assignment fails or has no effect. */
const shellVariable =
  /^(BASH(OPTS|PID|_(ALIASES|ARGC|ARGV0?|CMDS|LINENO|SOURCE|SUBSHELL|VERSINFO))|COMP_WORDBREAKS|DIRSTACK|EPOCH(REALTIME|SECONDS)|E?UID|FUNCNAME|GROUPS|HISTCMD|LINENO|OPTIND|PIPESTATUS|PPID|S?RANDOM|SECONDS|SHELLOPTS|SHLVL)$/;

export const envFile: Format = {
  recordsLeases: false,
  layout: (context) => commentedLayout(context, (kv) => assignmentLine(kv, context.prefix)),
  plainLayout(prefix) {
    assertEndsWithSlash(toBytes(prefix));
    const variables = new KeyVariables(toBytes(prefix));
    return linesLayout((kv) => {
      const { name, value } = variables.add(toBytes(kv.key), toBytes(kv.value));
      if (shellVariable.test(name))
        throw unrepresentable(
          kv.key,
          `a shell sets ${name} itself`,
          "rename the key, or leave it out with --exclude",
        );
      return `${name}=${quoted(kv.key, value)}\n`;
    });
  },
  async read(chunks, sink) {
    let open: { name: string; line: number; value: QuotedValue } | undefined;
    const comments = new SourceComments(sink);
    /** True in an export whose lines end with LF. There, a CR is part of a value, as earlier releases wrote it. */
    let keepsCr = false;
    const add = (name: string, value: string, line: number): void =>
      sink.add(comments.entryOf(name, value, line));
    await forEachLine(chunks, (lineText, line, endsWithCr) => {
      let text = keepsCr && endsWithCr ? `${lineText}\r` : lineText;
      if (!keepsCr && /\r./s.test(text))
        throw inputError(
          line,
          "a carriage return is not followed by a line feed",
          "save the file with LF or CRLF line endings",
        );
      if (open === undefined) {
        if (/^\s*(#|$)/.test(text)) {
          comments.read(text, line);
          keepsCr = sink.isPartial && !endsWithCr;
          return;
        }
        const [start, name] = assignment.exec(text) ?? [];
        if (start === undefined || name === undefined)
          throw inputError(
            line,
            "expected NAME=VALUE",
            "correct the line, or add --format yaml or --format properties if the input has that format",
          );
        const rest = text.slice(start.length);
        text = rest.trimStart();
        if (!/^['"`]/.test(text)) return add(name, unquotedValue(name, rest, line), line);
        open = { name, line, value: new QuotedValue(name, text[0]!) };
        text = text.slice(1);
      }
      const isComplete = open.value.addLine(text, line);
      assertEntrySize(open.value.text.length, open.line);
      if (!isComplete) return;
      add(open.name, open.value.text, open.line);
      open = undefined;
    });
    if (open !== undefined) throw inputError(open.line, `the value of ${open.name} has no closing quote`);
  },
};

function assignmentLine({ key, value }: KeyMessage, prefix: ByteString): string {
  const name = key.slice(prefix.length);
  if (!/^[A-Za-z_]\w*$/.test(name)) {
    throw unrepresentable(
      key,
      "the key, without its prefix, is not a valid environment variable name (letters, digits and underscores, not starting with a digit)",
      "add --plain, which turns db/host into DB_HOST; for an export that import can read back, use --format jsonl",
    );
  }
  const text = toUtf8IfValid(value);
  if (text === undefined || text.includes("\0")) throw unrepresentable(key, "the value is binary");
  return `${name}=${quoted(key, text)}\n`;
}

/**
 * Quotes a value so that a shell, Node and `import` all read it unchanged. A plain word gets no quotes, because Docker and
 * kubectl would keep them.
 */
function quoted(key: ByteString, value: string): string {
  if (/^[\w@%+:,./-]*$/.test(value)) return value;
  if (value.includes("\r"))
    throw unrepresentable(key, "the value has a carriage return, which Node removes from an env file");
  if (!value.includes("'")) return `'${value}'`;
  // Node has no escape for a quote and joins no quoted parts, so the whole value must be literal in double quotes.
  if (!/["`]|\$(?![ \t\n])|\\([nr$\\\n]|$)/.test(value)) return `"${value}"`;
  throw unrepresentable(
    key,
    'the value has an apostrophe and one of " ` $ \\, and no quoting of that means the same to a shell and to Node',
  );
}

/** Returns the value in the text after the equals sign, without a comment and surrounding white space. */
function unquotedValue(name: string, text: string, line: number): string {
  const value = text.replace(/\s#.*/s, "").trim();
  if (value.includes("#")) throw ambiguous(name, "a # that may or may not start a comment", line);
  // A name with a dot suggests a Java properties file, in which every backslash starts an escape sequence.
  if (value.endsWith("\\") || (name.includes(".") && value.includes("\\"))) {
    const hint = `${quotingHint}; for a Java properties file, add --format properties`;
    throw ambiguous(name, "a backslash that may or may not start an escape sequence", line, hint);
  }
  return value;
}

function ambiguous(name: string, what: string, line: number, hint = quotingHint): Error {
  return inputError(line, `the value of ${name} has ${what}, depending on the program that reads it`, hint);
}

/** Parses a value in single quotes, double quotes or backticks, which may span lines. Variables in it are not expanded. */
class QuotedValue {
  text = "";
  readonly #name: string;
  readonly #quote: string;

  constructor(name: string, quote: string) {
    this.#name = name;
    this.#quote = quote;
  }

  /** Parses the next line of the value, without the opening quote. Returns false if the value continues. */
  addLine(source: string, line: number): boolean {
    // Appending single characters would take about 32 bytes of memory for each.
    const ordinary = /[^'"`\\]+/y;
    for (let index = 0; index < source.length; index++) {
      ordinary.lastIndex = index;
      const part = ordinary.exec(source)?.[0] ?? source[index]!;
      if (this.#quote === "'" && source.startsWith(ESCAPED_QUOTE, index)) {
        this.text += "'";
        index += ESCAPED_QUOTE.length - 1;
      } else if (part === this.#quote) {
        if (/^(\s*$|\s+#)/.test(source.slice(index + 1))) return true;
        throw inputError(line, `unexpected text after the closing quote of ${this.#name}`, quotingHint);
      } else if (this.#quote === '"' && part === "\\") {
        const next = source[++index] ?? "";
        if (/^["\\$`r]?$/.test(next))
          throw ambiguous(this.#name, "a backslash that may or may not start an escape sequence", line);
        this.text += next === "n" ? "\n" : part + next;
      } else {
        this.text += part;
        index += part.length - 1;
      }
    }
    this.text += "\n";
    return false;
  }
}
