/** The environment variables through which `watch KEY -- COMMAND` passes a change of a key to the command. */

import { isUtf8 } from "node:buffer";
import type { WatchEvent } from "../../client/index.ts";

/** A change of one key. */
export type Change = Pick<WatchEvent, "type" | "kv">;

/**
 * Maximum size of one environment variable on Linux, in bytes, including its name, the equals sign and the
 * final NUL.
 */
const variableBytesMax = 128 * 1024;

/**
 * Returns the environment variables that describe a change of a key to the command of `watch KEY -- COMMAND`.
 * If a variable cannot hold its data, it is set to undefined, which also hides an inherited variable of the
 * same name.
 * @param hasData - If false, the variables with the key and the value are undefined.
 */
export function changeVariables({ type, kv }: Change, hasData = true): NodeJS.ProcessEnv {
  const variables: NodeJS.ProcessEnv = {
    METASTORE_WATCH_EVENT_TYPE: type.toUpperCase(),
    METASTORE_WATCH_REVISION: String(kv.modRevision),
    ETCD_WATCH_EVENT_TYPE: `"${type.toUpperCase()}"`,
    ETCD_WATCH_REVISION: String(kv.modRevision),
  };
  const set = (name: string, text: string | undefined): void => {
    const fits = text !== undefined && Buffer.byteLength(`${name}=${text}`) < variableBytesMax;
    variables[name] = fits ? text : undefined;
  };
  for (const [name, bytes] of Object.entries({ KEY: kv.key, VALUE: kv.value })) {
    const isCandidate = hasData && bytes.length < variableBytesMax;
    const isText = isCandidate && isUtf8(bytes) && !bytes.includes(0);
    set(`METASTORE_WATCH_${name}`, isText ? bytes.toString("utf8") : undefined);
    set(`ETCD_WATCH_${name}`, isCandidate ? goQuote(bytes) : undefined);
  }
  return variables;
}

const namedEscapes = new Map([...'\x07\b\f\n\r\t\v"\\'].map((each, index) => [each, 'abfnrtv"\\'[index]]));
const printable = /[\p{L}\p{M}\p{N}\p{P}\p{S} ]/u;

/** Formats bytes as a Go string literal, as etcdctl does with the `%q` verb. */
function goQuote(bytes: Buffer): string {
  let text = "";
  for (let at = 0; at < bytes.length; ) {
    const first = bytes[at]!;
    const sequence = bytes.subarray(at, at + (first < 0x80 ? 1 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4));
    const isValid = isUtf8(sequence);
    text += isValid ? quoteCharacter(sequence.toString("utf8")) : `\\x${hex(first, 2)}`;
    at += isValid ? sequence.length : 1;
  }
  return `"${text}"`;
}

function quoteCharacter(character: string): string {
  if (namedEscapes.has(character)) return `\\${namedEscapes.get(character)}`;
  if (printable.test(character)) return character;
  const code = character.codePointAt(0)!;
  if (code < 0x80) return `\\x${hex(code, 2)}`;
  return code < 0x10000 ? `\\u${hex(code, 4)}` : `\\U${hex(code, 8)}`;
}

const hex = (value: number, digits: number): string => value.toString(16).padStart(digits, "0");
