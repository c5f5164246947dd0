/**
 * Reads the initial membership from etcd's flags (--name, --initial-cluster) or from MetaStore's short ones
 * (--id, --cluster).
 */

import { lookup } from "node:dns/promises";
import { UsageError } from "../../../lib/errors.ts";
import { flags } from "../flags/flags.ts";
import type { FlagValues } from "../parse/flag-values.ts";
import { comparableUrl } from "../parse/urls.ts";

/** A member as the flags describe it. */
export interface InitialMember {
  readonly name: string;
  readonly peerUrls: readonly string[];
}

/** The initial membership according to the flags, including this member. */
export interface InitialMembers {
  readonly self: InitialMember;
  /** All members in the order in which the flags list them, including `self`. */
  readonly members: readonly InitialMember[];
  /**
   * "new" bootstraps a cluster, and "existing" joins a cluster that this member has been added to. Ignored on
   * an ordinary restart.
   */
  readonly state: "new" | "existing";
  /** Token from which the member and cluster ids of a new cluster are derived. */
  readonly token: string;
  /**
   * Set if --initial-cluster disagrees with this member's --name or advertised peer URLs. The member list then
   * contains only this member, and must not be used to create or join a cluster.
   */
  readonly mismatch?: Mismatch | undefined;
}

/**
 * A disagreement between --initial-cluster and --name or --initial-advertise-peer-urls. As in etcd, it is not
 * an error on a restart, or if the differing host names resolve to the same addresses.
 */
export interface Mismatch {
  readonly error: UsageError;
  /** The members that --initial-cluster lists. Undefined if none of them has this member's name. */
  readonly listed: Pick<InitialMembers, "self" | "members"> | undefined;
}

/** Reads the initial membership. Throws UsageError for conflicting flags. */
export function initialMembersOf(values: FlagValues): InitialMembers {
  const number = values.isSet(flags.id) ? values.get(flags.id) : undefined;
  const name = values.isSet(flags.name) || number === undefined ? values.get(flags.name) : String(number);
  const isByNumber = values.isSet(flags.cluster);
  const named = isByNumber ? membersByNumber(values, name, number) : membersByName(values, name);
  return {
    ...named,
    state: stateOf(values),
    token: values.get(flags.discoveryToken) || values.get(flags.initialClusterToken),
  };
}

type Named = Pick<InitialMembers, "self" | "members" | "mismatch">;

/**
 * Reads the initial members from --cluster, a list of peer URLs. Members are named by their position in the
 * list ("1", "2", ...), but --name overrides this member's name.
 *
 * This member finds its own position from --initial-advertise-peer-urls if that flag is set, and otherwise
 * from --id.
 */
function membersByNumber(values: FlagValues, name: string, number: number | undefined): Named {
  if (values.isSet(flags.initialCluster)) {
    throw new UsageError(
      `--cluster and ${values.raw(flags.initialCluster).source} cannot be used together: both define the initial members`,
      "Remove one of the two conflicting settings.",
    );
  }
  const urls = values.get(flags.cluster);
  const position = ownPosition(values, urls, number);
  const own = urls[position];
  if (own === undefined) {
    throw new UsageError(
      `--id=${position + 1} is out of range: --cluster has ${urls.length} ${urls.length === 1 ? "URL" : "URLs"}`,
      "Set --id to the position of this member's URL in --cluster, counting from 1.",
    );
  }
  const self = { name, peerUrls: [own] };
  const members = urls.map((url, i) => (i === position ? self : { name: String(i + 1), peerUrls: [url] }));
  return { self, members };
}

function ownPosition(values: FlagValues, urls: readonly string[], number: number | undefined): number {
  if (values.isSet(flags.initialAdvertisePeerUrls)) {
    const advertised = values.get(flags.initialAdvertisePeerUrls);
    const [own] = advertised;
    const found = own === undefined || advertised.length > 1 ? -1 : indexOfUrl(urls, own);
    if (found !== -1) return found;
    throw new UsageError(
      `--initial-advertise-peer-urls=${advertised.join(",")} must be exactly one of the URLs in --cluster=${urls.join(",")}`,
      "When --cluster is used, give this member a single peer URL, and include that URL in --cluster.",
    );
  }
  if (number === undefined && urls.length > 1) {
    throw new UsageError(
      `--id is required because --cluster lists ${urls.length} members`,
      "Add --id=N, where N is the position of this member's URL in --cluster, counting from 1.",
    );
  }
  return (number ?? 1) - 1;
}

function indexOfUrl(urls: readonly string[], wanted: string): number {
  return urls.findIndex((url) => comparableUrl(url) === comparableUrl(wanted));
}

function membersByName(values: FlagValues, name: string): Named {
  const advertised = values.get(flags.initialAdvertisePeerUrls);
  if (advertised.length === 0) {
    throw new UsageError(
      "--initial-advertise-peer-urls is empty",
      "Set --initial-advertise-peer-urls=http://THIS-HOST:2380.",
    );
  }
  const advertisedSelf = { name, peerUrls: advertised };
  const alone = { self: advertisedSelf, members: [advertisedSelf] };
  if (!values.isSet(flags.initialCluster)) return alone;
  const byName = values.get(flags.initialCluster);
  const own = byName.get(name);
  if (own === undefined) {
    const error = new UsageError(
      `couldn't find local name ${JSON.stringify(name)} in the initial cluster configuration`,
      `Add ${name}=${advertised[0] ?? "URL"} to --initial-cluster, or change --name.`,
    );
    return { ...alone, mismatch: { error, listed: undefined } };
  }
  // Use the spelling from --initial-cluster. Member ids are derived from it, so all members must use the same
  // text.
  const self = { name, peerUrls: own };
  const members = [...byName].map(([each, peerUrls]) => (each === name ? self : { name: each, peerUrls }));
  const error = differenceOf(self, advertised);
  return error === undefined
    ? { self, members }
    : { ...alone, mismatch: { error, listed: { self, members } } };
}

/**
 * Compares this member's peer URLs in --initial-cluster with those in --initial-advertise-peer-urls. Returns an error
 * that names URLs missing from one of the flags, or undefined if the flags agree.
 */
function differenceOf(
  { name, peerUrls }: InitialMember,
  advertised: readonly string[],
): UsageError | undefined {
  const hint = "List the same peer URLs for this member in both flags.";
  const entries = (urls: readonly string[]): string => urls.map((url) => `${name}=${url}`).join(",");
  const notAdvertised = peerUrls.filter((url) => indexOfUrl(advertised, url) === -1);
  if (notAdvertised.length > 0) {
    return new UsageError(
      `--initial-cluster has ${entries(notAdvertised)} but missing from --initial-advertise-peer-urls=${advertised.join(",")}`,
      hint,
    );
  }
  const notListed = advertised.filter((url) => indexOfUrl(peerUrls, url) === -1);
  if (notListed.length === 0) return undefined;
  return new UsageError(
    `--initial-advertise-peer-urls has ${notListed.join(",")} but missing from --initial-cluster=${entries(peerUrls)}`,
    hint,
  );
}

function stateOf(values: FlagValues): "new" | "existing" {
  const state = values.get(flags.initialClusterState);
  if (!values.get(flags.join)) return state;
  if (!values.isSet(flags.cluster) && !values.isSet(flags.initialCluster)) {
    throw new UsageError(
      `${values.raw(flags.join).source} requires a list of the cluster's members`,
      "Add --cluster with the peer URLs of all members, including this one, and --id.",
    );
  }
  if (values.isSet(flags.initialClusterState) && state === "new") {
    throw new UsageError(
      `${values.raw(flags.join).source} and ${values.raw(flags.initialClusterState).source}=new contradict each other`,
      "Remove --initial-cluster-state to join an existing cluster, or --join to create a new one.",
    );
  }
  return "existing";
}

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
