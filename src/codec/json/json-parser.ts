/**
 * A strict JSON parser (RFC 8259) for gateway requests. Unlike JSON.parse, it preserves 64-bit integers and
 * limits the work that one request can cause.
 */

import { DecodeError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";

/**
 * Maximum nesting depth of a JSON request. Each nested transaction adds three levels (object, array, object);
 * the limit allows four per transaction to leave a margin.
 */
const DEPTH_MAX = 4 * limits.txnDepthMax;

/**
 * Maximum number of properties in one object. No API message has this many fields, and very large objects are
 * slow to build.
 */
const PROPERTIES_MAX = 100;

const space = /[ \t\n\r]*/y;
const number = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/y;
const literals = new Map<string, unknown>([
  ["t", true],
  ["f", false],
  ["n", null],
]);

/**
 * Parses JSON text. An integer that a JavaScript number cannot safely hold is returned as a string. So is
 * any number that is the value of a property in `textProperties`.
 *
 * @throws DecodeError if the text is malformed, is nested too deeply or contains more than `valuesMax`
 *   values, or if an object repeats a property name or has more than 100 properties.
 */
export function parseJson(
  text: string,
  valuesMax: number = limits.httpGatewayRequestValuesMax,
  textProperties?: ReadonlySet<string>,
): unknown {
  const reader = new JsonParser(text, valuesMax, textProperties);
  const value = reader.value(0);
  reader.end();
  return value;
}

class JsonParser {
  readonly #text: string;
  readonly #valuesMax: number;
  readonly #textProperties: ReadonlySet<string> | undefined;
  #values = 0;
  #at = 0;

  constructor(text: string, valuesMax: number, textProperties: ReadonlySet<string> | undefined) {
    this.#text = text;
    this.#valuesMax = valuesMax;
    this.#textProperties = textProperties;
  }

  value(depth: number, keepsNumberText = false): unknown {
    if (++this.#values > this.#valuesMax)
      throw new DecodeError(`the request has more than ${this.#valuesMax} JSON values`);
    if (depth > DEPTH_MAX)
      throw new DecodeError(`the JSON request is nested deeper than ${DEPTH_MAX} levels`);
    const first = this.#next();
    if (first === '"') return this.#string();
    if (first === "{") return this.#object(depth + 1);
    if (first === "[") return this.#list(depth + 1);
    const literal = literals.get(first);
    if (literal === undefined) return this.#number(keepsNumberText);
    if (!this.#text.startsWith(String(literal), this.#at)) throw this.#unexpected();
    this.#at += String(literal).length;
    return literal;
  }

  end(): void {
    if (this.#next() !== "") throw this.#unexpected();
  }

  /** Skips whitespace and returns the next character, or "" at the end of the text. */
  #next(): string {
    this.#match(space);
    return this.#text.charAt(this.#at);
  }

  #match(pattern: RegExp): string {
    pattern.lastIndex = this.#at;
    const [found = ""] = pattern.exec(this.#text) ?? [];
    this.#at += found.length;
    return found;
  }

  #object(depth: number): object {
    const object: Record<string, unknown> = {};
    this.#at++;
    if (this.#isEnd("}")) return object;
    let names = 0;
    do {
      if (++names > PROPERTIES_MAX)
        throw new DecodeError(`a JSON object has more than ${PROPERTIES_MAX} properties`);
      if (this.#next() !== '"') throw this.#unexpected();
      const name = this.#string();
      if (Object.hasOwn(object, name)) throw new DecodeError(`duplicate field ${JSON.stringify(name)}`);
      if (this.#next() !== ":") throw this.#unexpected();
      this.#at++;
      const value = this.value(depth, this.#textProperties?.has(name));
      // Assigning "__proto__" would change the object's prototype, and no API field has that name.
      if (name !== "__proto__") object[name] = value;
    } while (this.#hasMore("}"));
    return object;
  }

  #list(depth: number): unknown[] {
    const list: unknown[] = [];
    this.#at++;
    if (this.#isEnd("]")) return list;
    do list.push(this.value(depth));
    while (this.#hasMore("]"));
    return list;
  }

  #isEnd(end: string): boolean {
    if (this.#next() !== end) return false;
    this.#at++;
    return true;
  }

  #hasMore(end: string): boolean {
    if (this.#isEnd(end)) return false;
    if (this.#next() !== ",") throw this.#unexpected();
    this.#at++;
    return true;
  }

  #string(): string {
    const start = this.#at;
    let end = start;
    do end = this.#text.indexOf('"', end + 1);
    while (end > 0 && this.#isEscaped(end));
    if (end < 0) throw new DecodeError("unexpected end of JSON: unterminated string");
    this.#at = end + 1;
    try {
      return JSON.parse(this.#text.slice(start, end + 1)) as string;
    } catch {
      throw new DecodeError(
        `invalid escape or control character in the JSON string that ends at position ${end}`,
      );
    }
  }

  #isEscaped(quote: number): boolean {
    let first = quote;
    while (this.#text.charAt(first - 1) === "\\") first--;
    return (quote - first) % 2 === 1;
  }

  #number(keepsText: boolean): number | string {
    const found = this.#match(number);
    if (found === "") throw this.#unexpected();
    if (keepsText) return found;
    const value = Number(found);
    return /^-?\d+$/.test(found) && !Number.isSafeInteger(value) ? found : value;
  }

  #unexpected(): DecodeError {
    if (this.#at >= this.#text.length) return new DecodeError("unexpected end of JSON");
    // The message does not quote the text, which may contain a password.
    return new DecodeError(`unexpected character at position ${this.#at} of the JSON`);
  }
}
