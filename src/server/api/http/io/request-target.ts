/**
 * Parses the target of an HTTP request into a path and query options. Keys are arbitrary bytes, so this
 * avoids the normalization that URL parsers apply.
 */

import type { ByteString } from "../../../../lib/bytes.ts";

/** The target of an HTTP/1.1 request (RFC 9112, section 3.2), still percent-encoded. */
export interface RequestTarget {
  /** The path of the request URL, starting with "/" and without the query string. */
  readonly path: string;
  /** The query string without the question mark, or "" if there is none. */
  readonly query: string;
}

/**
 * Splits `req.url` into path and query. The scheme and host of an absolute-form target, as sent to proxies,
 * are dropped.
 *
 * Returns undefined if the target is not a path or contains a fragment. An unescaped "#" would otherwise
 * silently truncate a key.
 */
export function parseRequestTarget(url: string): RequestTarget | undefined {
  const target = url.startsWith("/") ? url : originForm(url);
  if (target === undefined || target.includes("#")) return undefined;
  const question = target.indexOf("?");
  if (question < 0) return { path: target, query: "" };
  return { path: target.slice(0, question), query: target.slice(question + 1) };
}

function originForm(url: string): string | undefined {
  const absolute = /^https?:\/\/[^/?#]+(.*)$/i.exec(url);
  if (absolute === null) return undefined;
  const rest = absolute[1] ?? "";
  return rest.startsWith("/") ? rest : `/${rest}`;
}

const escapePattern = /%([0-9A-Fa-f]{2})?/g;

/**
 * Decodes percent-encoding byte by byte, so that any key can be expressed. Does not validate UTF-8, resolve
 * dot segments or treat "+" as a space. Node's parser guarantees that the input is ASCII.
 *
 * Returns undefined if a "%" is not followed by two hexadecimal digits.
 */
export function decodePercent(text: string): ByteString | undefined {
  if (!text.includes("%")) return text as ByteString;
  let isValid = true;
  const decoded = text.replace(escapePattern, (_whole, digits: string | undefined) => {
    if (digits === undefined) {
      isValid = false;
      return "";
    }
    return String.fromCharCode(Number.parseInt(digits, 16));
  });
  return isValid ? (decoded as ByteString) : undefined;
}

/**
 * Parses a query string into options by name. Values stay percent-encoded. If an option is repeated, the last
 * value wins.
 */
export function parseOptions(query: string): ReadonlyMap<string, string> {
  const options = new Map<string, string>();
  if (query === "") return options;
  for (const part of query.split("&")) {
    if (part === "") continue;
    const equals = part.indexOf("=");
    if (equals < 0) options.set(part, "");
    else options.set(part.slice(0, equals), part.slice(equals + 1));
  }
  return options;
}
