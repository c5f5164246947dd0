/**
 * Splits a JSON object or array of any size into pieces that `JSON.parse` can take one at a time. It checks only the
 * punctuation between the pieces; parsing a piece checks the rest.
 */

import { inputError } from "../../plan-runner/index.ts";
import { assertEntrySize, decodeText } from "./entry.ts";

/**
 * Callbacks for the pieces into which a large JSON object is split. Each receives the JSON text of a piece
 * and the number of the input line on which it starts.
 */
export interface JsonPieces {
  /**
   * Receives the text `"name": value` of each top-level field of the JSON input, except for an array named
   * `kvs`.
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
 * @throws UsageError if the input is not exactly one object or array, or if a field or element is too long or not
 *   UTF-8.
 */
export async function splitJson(chunks: AsyncIterable<Buffer>, pieces: JsonPieces): Promise<void> {
  const splitter = new Splitter(pieces);
  for await (const chunk of chunks) splitter.write(chunk.toString("latin1"));
  splitter.end();
}

class Splitter {
  readonly #pieces: JsonPieces;
  #place: "before" | "object" | "array" | "rootArray" | "afterArray" | "after" = "before";
  /** The bytes read so far of the current top-level JSON field or `kvs` element, as Latin-1 text. */
  #piece = "";
  #pieceLine = 1;
  #line = 1;
  /** Number of unclosed brackets and braces in the JSON field or array element that is being read. */
  #depth = 0;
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
      this.#depth === 0 &&
      (token === "," || token === (place === "array" || place === "rootArray" ? "]" : "}"))
    ) {
      this.#endPiece(token);
    } else if (place === "afterArray") throw inputError(this.#line, "invalid JSON: expected , or }");
    else if (place === "object" && token === "[" && /^"kvs"\s*:\s*$/.test(this.#piece)) {
      this.#pieces.onKvs(this.#line);
      this.#place = "array";
      this.#piece = "";
      this.#isAfterComma = false;
    } else {
      if (this.#piece === "") this.#pieceLine = this.#line;
      this.#piece += token;
      if (token === '"') this.#isInString = true;
      else if (token === "{" || token === "[") this.#depth++;
      else if (token === "}" || token === "]") this.#depth--;
    }
  }

  #endPiece(token: string): void {
    const text = decodeText(Buffer.from(this.#piece, "latin1"), this.#pieceLine);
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
