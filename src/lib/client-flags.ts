/**
 * Suggests client URL flags for a new member. They appear in the `serve` commands that are printed after
 * adding a member or restoring a backup.
 */

import { isIP } from "node:net";
import type { Flag } from "./text/command-text.ts";

/** The URLs of a member. */
interface MemberUrls {
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
}

const portMin = 2_379;
const portStep = 10;

/**
 * Returns a client URL for a new member. It uses the host of the member's first peer URL and a port that none
 * of `others` uses on that host, because several members on one host cannot share the default port.
 */
function freeClientUrl(
  peerUrls: readonly string[],
  others: readonly MemberUrls[],
  isSecure: boolean,
  replaced?: MemberUrls,
): URL {
  const { hostname } = new URL(peerUrls[0]!);
  const taken = new Set(
    [...peerUrls, ...others.flatMap((other) => [...other.peerUrls, ...other.clientUrls])]
      .filter((text) => URL.canParse(text))
      .map((text) => new URL(text))
      .filter((url) => canonicalHost(url) === canonicalHost({ hostname }))
      .map(({ port }) => Number(port)),
  );
  let port = Number(tcpUrls(replaced?.clientUrls ?? [])[0]?.port ?? portMin);
  while (taken.has(port)) port += portStep;
  return new URL(`${isSecure ? "https" : "http"}://${hostname}:${port}`);
}

function hasClientTls(members: readonly MemberUrls[]): boolean {
  return members.some(({ clientUrls }) => clientUrls.some((url) => url.startsWith("https:")));
}

function canonicalHost({ hostname }: Pick<URL, "hostname">): string {
  return ["localhost", "[::1]"].includes(hostname) ? "127.0.0.1" : hostname;
}

/**
 * Returns the `metastore serve` flags that give a new member a client URL that none of the `others` uses.
 * @param replaced - The member that the new one replaces. On the same host, the new member keeps its client URLs.
 */
export function clientFlags(
  peerUrls: readonly string[],
  others: readonly MemberUrls[],
  replaced?: MemberUrls,
): Flag[] {
  const kept = replaced === undefined ? [] : keptClientUrls(peerUrls, replaced);
  return flagsFor(kept.length > 0 ? kept : [freeClientUrl(peerUrls, others, hasClientTls(others), replaced)]);
}

function flagsFor(urls: readonly URL[]): Flag[] {
  const origins = urls.map(({ origin }) => origin).join(",");
  const isAddress = ({ hostname }: URL) =>
    hostname === "localhost" || isIP(hostname.replace(/^\[|\]$/g, "")) !== 0;
  if (urls.every(isAddress)) return [["--listen-client-urls", origins]];
  // A server can listen only on an address, so a host name is used only in the advertised URL.
  const wildcards = new Set(urls.map(({ protocol, port }) => `${protocol}//0.0.0.0:${port}`));
  return [
    ["--listen-client-urls", [...wildcards].join(",")],
    ["--advertise-client-urls", origins],
  ];
}

function keptClientUrls(peerUrls: readonly string[], replaced: MemberUrls): URL[] {
  const host = canonicalHost(new URL(peerUrls[0]!));
  return tcpUrls(replaced.peerUrls).some((url) => canonicalHost(url) === host)
    ? tcpUrls(replaced.clientUrls)
    : [];
}

function tcpUrls(texts: readonly string[]): URL[] {
  const urls = texts.filter((text) => URL.canParse(text)).map((text) => new URL(text));
  return urls.filter(({ protocol, port }) => protocol.startsWith("http") && port !== "");
}

/**
 * Returns the `metastore serve` flags that set the client URL of one member (`index`) of a new cluster. Members on the
 * same host get different ports.
 *
 * @param former - The members that served the data before. The URL has TLS if theirs or a new peer URL has, so that a
 *   forgotten certificate fails the start instead of exposing the data.
 */
export function clientFlagsAmong(
  members: readonly Pick<MemberUrls, "peerUrls">[],
  index: number,
  former: readonly MemberUrls[],
): Flag[] {
  const isSecure =
    hasClientTls(former) || members.some(({ peerUrls }) => peerUrls.some((url) => url.startsWith("https:")));
  const urls: MemberUrls[] = members.map(({ peerUrls }) => ({ peerUrls, clientUrls: [] }));
  for (const [at, member] of urls.entries()) {
    if (at === index) break;
    urls[at] = { ...member, clientUrls: [freeClientUrl(member.peerUrls, urls, isSecure).origin] };
  }
  return flagsFor([freeClientUrl(urls[index]!.peerUrls, urls, isSecure)]);
}
