import { UsageError } from "../../lib/errors.ts";
import { comparableUrl, type InitialMember, type SrvDiscovery } from "../config/index.ts";

/** As node:dns: rejects with the code ENOTFOUND or ENODATA where there are no records. */
export type ResolveSrv = (
  name: string,
) => Promise<readonly { readonly name: string; readonly port: number }[]>;

/** The service of the name system that names members, for each way to speak with them. */
const services = { https: "etcd-server-ssl", http: "etcd-server" } as const;

/**
 * The members of a new cluster, `self` first, one for each SRV record of the domain. The others are named by numbers: they tell their
 * names themselves. A record that names no host ("." says that there is no service) counts for none. Throws UsageError where the records are not to be had, or none is this member's.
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
      // Members have records of one kind, and some name servers refuse to speak of the other.
      if (code !== "ENOTFOUND" && code !== "ENODATA")
        failure = new UsageError(
          `--discovery-srv: ${name} cannot be looked up: ${message}`,
          "look at the name server",
        );
    }
  }
  if (found.length === 0) {
    throw (
      failure ??
      new UsageError(
        `--discovery-srv: ${domain} has no SRV records of members`,
        `make one for each: _${services.http}._tcp.${domain}, or _${services.https} for https`,
      )
    );
  }
  const own = new Set(self.peerUrls.map(comparableUrl));
  const isOwn = (url: string): boolean => own.has(comparableUrl(url));
  // As the record writes it: that is what the others make this member's id of.
  const ownUrls = found.filter(isOwn);
  if (ownUrls.length === 0) {
    throw new UsageError(
      `--discovery-srv: none of the records of ${domain} is this member's: ${found.join(", ")}`,
      "let --initial-advertise-peer-urls name the host as its record does",
    );
  }
  const others = found.filter((url) => !isOwn(url)).map((url, i) => ({ name: String(i), peerUrls: [url] }));
  return [{ name: self.name, peerUrls: ownUrls }, ...others];
}
