import { DecodeError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";

/** An object in a list in an object, for each level of nested transactions, and some. */
const DEPTH_MAX = 4 * limits.txnDepthMax;

/** No message has as many, and objects with very many are slow. */
const NAMES_MAX = 100;

const space = /[ \t\n\r]*/y;
const number = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/y;
const words = new Map<string, unknown>([
  ["t", true],
  ["f", false],
  ["n", null],
]);

/**
 * What a JSON text says, where JSON.parse would say too little or take too long: a whole number that a number does not hold stays text,
 * a name that stands twice in an object is refused, and so are more than `valuesMax` values. Throws DecodeError.
 */
export function parseJson(text: string, valuesMax: number = limits.httpGatewayRequestValuesMax): unknown {
  const reader = new JsonText(text, valuesMax);
  const value = reader.value(0);
  reader.end();
  return value;
}

class JsonText {
  readonly #text: string;
  readonly #valuesMax: number;
  #values = 0;
  #at = 0;

  constructor(text: string, valuesMax: number) {
    this.#text = text;
    this.#valuesMax = valuesMax;
  }

  value(depth: number): unknown {
    if (++this.#values > this.#valuesMax)
      throw new DecodeError(`a request has more than ${this.#valuesMax} values`);
    if (depth > DEPTH_MAX) throw new DecodeError(`a request is nested deeper than ${DEPTH_MAX} levels`);
    const first = this.#next();
    if (first === '"') return this.#string();
    if (first === "{") return this.#object(depth + 1);
    if (first === "[") return this.#list(depth + 1);
    const word = words.get(first);
    if (word === undefined) return this.#number();
    if (!this.#text.startsWith(String(word), this.#at)) throw this.#unexpected();
    this.#at += String(word).length;
    return word;
  }

  end(): void {
    if (this.#next() !== "") throw this.#unexpected();
  }

  /** The character that comes after spaces; "" at the end. */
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
      if (++names > NAMES_MAX) throw new DecodeError(`an object has more than ${NAMES_MAX} names`);
      if (this.#next() !== '"') throw this.#unexpected();
      const name = this.#string();
      if (Object.hasOwn(object, name)) throw new DecodeError(`duplicate field ${JSON.stringify(name)}`);
      if (this.#next() !== ":") throw this.#unexpected();
      this.#at++;
      const value = this.value(depth);
      // To set it would change what kind of object this is, and no field is called so.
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
    if (end < 0) throw new DecodeError("unexpected end of JSON: a text does not end");
    this.#at = end + 1;
    try {
      return JSON.parse(this.#text.slice(start, end + 1)) as string;
    } catch (error) {
      throw new DecodeError((error as Error).message);
    }
  }

  #isEscaped(quote: number): boolean {
    let first = quote;
    while (this.#text.charAt(first - 1) === "\\") first--;
    return (quote - first) % 2 === 1;
  }

  #number(): number | string {
    const found = this.#match(number);
    if (found === "") throw this.#unexpected();
    const value = Number(found);
    return /^-?\d+$/.test(found) && !Number.isSafeInteger(value) ? found : value;
  }

  #unexpected(): DecodeError {
    const found = this.#text.slice(this.#at, this.#at + 10);
    if (found === "") return new DecodeError("unexpected end of JSON");
    return new DecodeError(`unexpected ${JSON.stringify(found)} at position ${this.#at} of the JSON`);
  }
}
