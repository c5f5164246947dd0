/** Validates the peer URLs in MemberAdd and MemberUpdate requests. */

import { isIP } from "node:net";
import { RequestError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";

const socketPattern = /^unixs?:\/\/[^\s\0]+$/;
const peerUrlPattern = /^(https?):\/\/(\[[0-9a-fA-F:.]+\]|[A-Za-z0-9._-]+):(\d{1,5})$/;

/**
 * Returns the URLs trimmed and sorted, which is how every member stores them.
 *
 * There must be at least one URL and no duplicates. Each is either an http or https URL with a host, a port
 * and no path, or a Unix socket URL.
 *
 * @throws RequestError `memberUrlsTooMany` or `memberUrlsInvalid`.
 */
export function parsePeerUrls(urls: readonly string[]): string[] {
  if (urls.length > limits.peerUrlsMax || urls.some((url) => url.length > limits.peerUrlCharactersMax))
    throw new RequestError("memberUrlsTooMany");
  const parsed = urls.map((url) => url.trim());
  const isDistinct = new Set(parsed.map((url) => url.toLowerCase())).size === parsed.length;
  if (parsed.length === 0 || !isDistinct || !parsed.every(isPeerUrl)) {
    throw new RequestError("memberUrlsInvalid");
  }
  return parsed.sort();
}

function isPeerUrl(url: string): boolean {
  if (socketPattern.test(url)) return true;
  const [, , host = "", port = ""] = peerUrlPattern.exec(url) ?? [];
  const isHost = host.startsWith("[") ? isIP(host.slice(1, -1)) === 6 : host !== "";
  return isHost && Number(port) >= 1 && Number(port) <= 65_535;
}
