/** Decides whether a member may start although --initial-cluster does not match its own name and peer URLs. */

import { lookup } from "node:dns/promises";
import type { InitialMembers } from "./members.ts";

/**
 * Returns the membership of --initial-cluster if it differs from this member's advertised peer URLs only in
 * host names that resolve to a common address. Otherwise returns `initial` unchanged.
 *
 * @param addressesOf - Resolves a host name. A rejection counts as no address.
 */
export async function withResolvedHosts<Initial extends InitialMembers>(
  initial: Initial,
  addressesOf: (host: string) => Promise<readonly { address: string }[]> = (host) =>
    lookup(host, { all: true }),
): Promise<Initial> {
  const listed = initial.mismatch?.listed;
  if (listed === undefined) return initial;
  const resolve = async (url: string): Promise<string[]> => {
    const [, scheme, host, port] = /^(https?):\/\/\[?(.+?)\]?:(\d+)$/.exec(url) ?? [];
    const found = host === undefined ? [] : await addressesOf(host).catch(() => []);
    return [url, ...found.map(({ address }) => `${scheme} ${address} ${port}`)];
  };
  const advertised = await Promise.all(initial.self.peerUrls.map(resolve));
  const own = await Promise.all(listed.self.peerUrls.map(resolve));
  const covers = (left: string[][], right: string[][]): boolean =>
    right.every((forms) => left.flat().some((form) => forms.includes(form)));
  return covers(advertised, own) && covers(own, advertised)
    ? { ...initial, ...listed, mismatch: undefined }
    : initial;
}
