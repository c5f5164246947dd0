/**
 * Splits a JSON object or array of any size into pieces that can be parsed one at a time, because the JSON reader needs a whole
 * text in memory. It checks only the punctuation between the pieces; parsing a piece checks the rest.
 */

import { tooDeepError } from "../../../lib/documents/document-error.ts";
import { limits } from "../../../lib/limits.ts";
import { inputError } from "../../plans/index.ts";
import { assertEntrySize } from "./entry.ts";

/** Length, in characters, from which a field is divided between the fields of its nested objects. */
const PIECE_LENGTH = 65_536;

/**
 * A field that stands for no key. It replaces the other part of a divided object, so that a misplaced comma remains
 * an error and a field named `valueB64` does not become the only one.
 */
const FILLER = '"":{}';

/**
 * Callbacks for the pieces into which a large JSON object is split. Each receives the JSON text of a piece
 * and the number of the input line on which it starts.
 */
export interface JsonPieces {
  /**
   * Receives the text `"name": value` of each top-level field of the JSON input, except for an array named
   * `kvs`. A large object arrives in several parts, each under the same name.
   */
  onField(text: string, line: number): void;
  /** Is called at the start of the top-level `kvs` array, even if that is empty. */
  onKvs(line: number): void;
  /**
   * Receives the JSON text of each element of the top-level `kvs` array, which holds the keys of a range
   * response.
   */
  onElement(text: string, line: number): void;
  /** Receives the JSON text of each element, if the whole input is an array. */
  onRootElement(text: string, line: number): void;
}

/**
 * Streams a JSON object or array, and passes the text of each top-level field or element to the callbacks in
 * `pieces`.
 * @throws UsageError if the input is not exactly one object or array, or if a field or element is too long or
 *   nested too deeply.
 */
export async function splitJson(chunks: AsyncIterable<string>, pieces: JsonPieces): Promise<void> {
  const splitter = new Splitter(pieces);
  for await (const chunk of chunks) splitter.write(chunk);
  splitter.end();
}

class Splitter {
  readonly #pieces: JsonPieces;
  #place: "before" | "object" | "array" | "rootArray" | "afterArray" | "after" = "before";
  /** The text read so far of the current top-level JSON field or `kvs` element. */
  #piece = "";
  #pieceLine = 1;
  #line = 1;
  /** For each unclosed brace in the piece, the text `"name": {` that opened it. For a bracket, the text is empty. */
  readonly #openings: string[] = [];
  /** The text since the last punctuation. Before a brace, that is the name of a field and its colon. */
  #name = "";
  #isInString = false;
  #isEscaped = false;
  #isAfterComma = false;

  constructor(pieces: JsonPieces) {
    this.#pieces = pieces;
  }

  write(text: string): void {
    // A token is a run of ordinary characters, or one character that has a meaning for the splitter.
    for (const [token] of text.matchAll(/[^"\\{}[\],\n]+|./gs)) {
      if (this.#isInString) {
        this.#isInString = this.#isEscaped || token !== '"';
        this.#isEscaped = !this.#isEscaped && token === "\\";
        this.#piece += token;
        this.#name += token;
      } else if (this.#piece !== "" || /[^ \t\r\n]/.test(token)) this.#take(token);
      if (token === "\n") this.#line++;
    }
    assertEntrySize(this.#piece.length, this.#pieceLine);
  }

  end(): void {
    if (this.#place === "after") return;
    const hint = "check that the command that produced the input succeeded";
    throw inputError(this.#line, "the input ends before the JSON document is complete", hint);
  }

  /** Handles a token of the JSON input that is not inside a string literal. */
  #take(token: string): void {
    if (token.includes("//") || token.includes("/*"))
      throw inputError(this.#line, "invalid JSON: comments are not allowed", "remove the comments");
    const place = this.#place;
    if (place === "before" && token === "{") this.#place = "object";
    else if (place === "before" && token === "[") this.#place = "rootArray";
    else if (place === "before") throw inputError(this.#line, "the input is not a JSON object or array");
    else if (place === "after") {
      throw inputError(
        this.#line,
        "unexpected text after the end of the JSON document",
        "write one record per line, as jq -c does",
      );
    } else if (
      this.#openings.length === 0 &&
      (token === "," || token === (place === "array" || place === "rootArray" ? "]" : "}"))
    ) {
      this.#endPiece(token);
    } else if (place === "afterArray") throw inputError(this.#line, "invalid JSON: expected , or }");
    else if (place === "object" && token === "[" && /^"kvs"\s*:\s*$/.test(this.#piece)) {
      this.#pieces.onKvs(this.#line);
      this.#place = "array";
      this.#piece = "";
      this.#isAfterComma = false;
    } else if (token === "," && place === "object" && this.#isDivisible()) this.#divide();
    else this.#append(token);
  }

  #append(token: string): void {
    if (this.#piece === "") {
      this.#pieceLine = this.#line;
      this.#name = "";
    }
    this.#piece += token;
    if (token === '"') this.#isInString = true;
    else if (token === "{") this.#openings.push(`${this.#name}{`);
    else if (token === "[") this.#openings.push("");
    else if ((token === "}" || token === "]") && this.#openings.pop() === undefined)
      throw inputError(this.#line, `invalid JSON: unexpected ${token}`);
    this.#name = token === "{" || token === "," ? "" : this.#name + token;
    if (this.#openings.length <= limits.documentDepthMax) return;
    const { problem, hint } = tooDeepError(this.#line);
    throw inputError(this.#line, problem, hint);
  }

  /** Returns true if the piece is large and is not within an array, which is a single value. */
  #isDivisible(): boolean {
    return this.#piece.length > PIECE_LENGTH && !this.#openings.includes("");
  }

  /** Ends the piece at a comma by closing its objects, and opens them again in the next piece. */
  #divide(): void {
    this.#pieces.onField(`${this.#piece},${FILLER}${"}".repeat(this.#openings.length)}`, this.#pieceLine);
    this.#piece = `${this.#openings.join("").replace(/[\r\n]/g, "")}${FILLER},`;
    this.#pieceLine = this.#line;
    this.#name = "";
  }

  #endPiece(token: string): void {
    const text = this.#piece;
    const receiver =
      this.#place === "object" ? "onField" : this.#place === "array" ? "onElement" : "onRootElement";
    if (text !== "") this.#pieces[receiver](text, this.#pieceLine);
    else if (this.#place !== "afterArray" && (token === "," || this.#isAfterComma)) {
      throw inputError(this.#line, `invalid JSON: unexpected ${token}`);
    }
    this.#piece = "";
    this.#isAfterComma = token === ",";
    if (token !== ",") this.#place = this.#place === "array" ? "afterArray" : "after";
    else if (this.#place === "afterArray") this.#place = "object";
  }
}
