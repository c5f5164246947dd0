/** Builds the start-up instructions that `member add` and `member replace` print for a new member. */

import type { AddedMember, Member } from "../../client/index.ts";
import { clientFlags } from "../../lib/client-flags.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { hexId } from "../../lib/text/format.ts";

/**
 * How to start a newly added member: the environment variables that etcdctl prints, and the equivalent
 * `metastore serve` command.
 */
export interface JoinInstructions {
  readonly environment: Readonly<Record<string, string>>;
  readonly command: string;
  /** A reminder of the flags that the command lacks. */
  readonly note: string;
}

/** A member with a lower quota than the data would raise NOSPACE for the whole cluster. */
const settingsNote =
  "also pass the settings that the other members have, such as --storage and --quota-backend-bytes";
const certificatesNote =
  "the peer URLs use https: also pass the new member's certificates (--peer-cert-file and related flags), as on the other members";

/**
 * Returns the instructions for starting an added member.
 * @param name - The new member's name. The cluster learns it only when the member starts.
 * @param replaced - The member that the new one replaces, whose client URLs it keeps if possible.
 */
export function joinInstructions(added: AddedMember, name: string, replaced?: Member): JoinInstructions {
  const nameOf = (member: Member): string => {
    if (member.id === added.member.id) return name;
    // A member that has not started has no name yet. Its id can stand in, because members are matched by peer
    // URL.
    return member.name === "" ? hexId(member.id) : member.name;
  };
  const initialCluster = added.members
    .flatMap((member) => member.peerUrls.map((url) => `${nameOf(member)}=${url}`))
    .join(",");
  const peerUrls = added.member.peerUrls.join(",");
  const others = added.members.filter(({ id }) => id !== added.member.id);
  return {
    environment: {
      ETCD_NAME: name,
      ETCD_INITIAL_CLUSTER: initialCluster,
      ETCD_INITIAL_ADVERTISE_PEER_URLS: peerUrls,
      ETCD_INITIAL_CLUSTER_STATE: "existing",
    },
    command: commandText(
      "serve",
      ["--name", name],
      ["--initial-advertise-peer-urls", peerUrls],
      ["--initial-cluster", initialCluster],
      ["--initial-cluster-state", "existing"],
      ...clientFlags(added.member.peerUrls, others, replaced),
    ),
    note: added.member.peerUrls.some((url) => url.startsWith("https:"))
      ? `${settingsNote}\n${certificatesNote}`
      : settingsNote,
  };
}
