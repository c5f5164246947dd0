/**
 * Finds the members of a new cluster in DNS SRV records (--discovery-srv), using the same record names as
 * etcd.
 */

import { UsageError } from "../../lib/errors.ts";
import { comparableUrl, type InitialMember, type SrvDiscovery } from "../config/index.ts";

/** Looks up SRV records. Like node:dns, rejects with the code ENOTFOUND or ENODATA if there are none. */
export type ResolveSrv = (
  name: string,
) => Promise<readonly { readonly name: string; readonly port: number }[]>;

/** The SRV service name for each peer URL scheme. */
const services = { https: "etcd-server-ssl", http: "etcd-server" } as const;

/**
 * Returns the members that the domain's SRV records list, with `self` first. The other members get numbers as
 * placeholder names until they publish their own. Records without a valid host, such as "." (no service), are
 * skipped.
 *
 * @throws UsageError if no records are found or none matches this member.
 */
export async function membersInDns(
  { domain, suffix }: SrvDiscovery,
  self: InitialMember,
  resolveSrv: ResolveSrv,
): Promise<InitialMember[]> {
  const found: string[] = [];
  let failure: UsageError | undefined;
  for (const [scheme, service] of Object.entries(services)) {
    const name = `_${service}${suffix === "" ? "" : `-${suffix}`}._tcp.${domain}`;
    try {
      for (const record of await resolveSrv(name)) {
        const host = record.name.replace(/\.$/, "");
        if (/^[\w.-]+$/.test(host) && record.port > 0) found.push(`${scheme}://${host}:${record.port}`);
      }
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      // Report this only if no records are found. A cluster normally uses one scheme, and some name servers
      // return an error for the other.
      if (code !== "ENOTFOUND" && code !== "ENODATA")
        failure = new UsageError(
          `--discovery-srv: DNS lookup of ${name} failed: ${message}`,
          "Check the domain and this host's DNS configuration.",
        );
    }
  }
  if (found.length === 0) {
    throw (
      failure ??
      new UsageError(
        `--discovery-srv: no member SRV records found for ${domain}`,
        `Create one SRV record per member: _${services.http}._tcp.${domain}, or ` +
          `_${services.https}._tcp.${domain} for https.`,
      )
    );
  }
  const own = new Set(self.peerUrls.map(comparableUrl));
  const isOwn = (url: string): boolean => own.has(comparableUrl(url));
  // Use the spelling from the record, because the peers derive this member's id from it.
  const ownUrls = found.filter(isOwn);
  if (ownUrls.length === 0) {
    throw new UsageError(
      `--discovery-srv: none of the SRV records of ${domain} matches this member: ${found.join(", ")}`,
      "Set --initial-advertise-peer-urls to the host name and port in this member's SRV record.",
    );
  }
  const others = found.filter((url) => !isOwn(url)).map((url, i) => ({ name: String(i), peerUrls: [url] }));
  return [{ name: self.name, peerUrls: ownUrls }, ...others];
}
