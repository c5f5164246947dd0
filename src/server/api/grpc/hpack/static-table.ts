/** The HPACK static table (RFC 7541 section 2.3.1 and appendix A). */

/**
 * The entries of the HPACK static table, in order. Each is a header name, optionally followed by a space and
 * a value.
 */
const rows = [
  ":authority",
  ":method GET",
  ":method POST",
  ":path /",
  ":path /index.html",
  ":scheme http",
  ":scheme https",
  ":status 200",
  ":status 204",
  ":status 206",
  ":status 304",
  ":status 400",
  ":status 404",
  ":status 500",
  "accept-charset",
  "accept-encoding gzip, deflate",
  "accept-language",
  "accept-ranges",
  "accept",
  "access-control-allow-origin",
  "age",
  "allow",
  "authorization",
  "cache-control",
  "content-disposition",
  "content-encoding",
  "content-language",
  "content-length",
  "content-location",
  "content-range",
  "content-type",
  "cookie",
  "date",
  "etag",
  "expect",
  "expires",
  "from",
  "host",
  "if-match",
  "if-modified-since",
  "if-none-match",
  "if-range",
  "if-unmodified-since",
  "last-modified",
  "link",
  "location",
  "max-forwards",
  "proxy-authenticate",
  "proxy-authorization",
  "range",
  "referer",
  "refresh",
  "retry-after",
  "server",
  "set-cookie",
  "strict-transport-security",
  "transfer-encoding",
  "user-agent",
  "vary",
  "via",
  "www-authenticate",
];

/** Number of entries in the HPACK static table. Higher indexes refer to the dynamic table. */
export const STATIC_COUNT = rows.length;
/**
 * Overhead in bytes that is added to the name and value of each HTTP/2 header field when computing the size
 * of a header list or of the HPACK dynamic table (RFC 7541 section 4.1).
 */
export const ENTRY_OVERHEAD_BYTES = 32;

/** The header names in the HPACK static table, by table index. Indexes start at 1. */
export const staticNames: readonly string[] = ["", ...rows.map((row) => row.split(" ", 1)[0]!)];
export const staticValues: readonly string[] = [
  "",
  ...rows.map((row, index) => row.slice(staticNames[index + 1]!.length + 1)),
];

/**
 * Maps a header name to the index of its first entry in the static table of HPACK (HTTP/2 header
 * compression).
 */
export const staticIndexOf: ReadonlyMap<string, number> = new Map(
  staticNames.map((name, index) => [name, index] as const).reverse(),
);
