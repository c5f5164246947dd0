/** Prints request pseudo-headers in the format of Go's HTTP/2 debug log, when GODEBUG asks for it. */

/** The request headers that are safe to print. Other fields can contain tokens. */
export interface ShownHead {
  readonly method: string;
  readonly path: string;
  readonly scheme: string;
  readonly authority: string;
}

/**
 * Formats a request's HTTP/2 pseudo-headers exactly like Go's HTTP/2 debug log, because operators and etcd's
 * tests search for those lines.
 */
export function headerDebugText({ method, path, scheme, authority }: ShownHead): string {
  const fields = { ":method": method, ":scheme": scheme, ":path": path, ":authority": authority };
  return Object.entries(fields)
    .map(([name, value]) => `http2: decoded hpack field header field "${name}" = ${JSON.stringify(value)}\n`)
    .join("");
}
