/** Builds the start command that the HTTP API returns to an operator who has added a member. */

import type { Member } from "../../../../../codec/index.ts";
import { clientFlags } from "../../../../../lib/client-flags.ts";

/**
 * Returns the "metastore serve" command line that starts a newly added member.
 *
 * By default, a member started with `--id N` takes the Nth URL in `--cluster` as its peer URL. If that would
 * be the wrong URL, the command also sets `--initial-advertise-peer-urls`.
 */
export function joinCommand(number: string, id: bigint, members: readonly Member[]): string {
  const ordered = members
    .map((member) => ({ url: member.peerUrls[0] ?? "", rank: member.id === id ? number : member.name }))
    .sort((left, right) => rankOf(left.rank) - rankOf(right.rank));
  const own = members.find((member) => member.id === id)?.peerUrls[0] ?? "";
  const urls = ordered.map(({ url }) => url);
  const position = urls.indexOf(own) + 1;
  const args = ["metastore serve", `--id ${number}`, `--cluster ${urls.join(",")}`, "--join"];
  if (String(position) !== number) args.push(`--initial-advertise-peer-urls ${own}`);
  const others = members.filter((member) => member.id !== id);
  args.push(...clientFlags([own], others));
  return args.join(" ");
}

/** Returns the sort key of a member name. Members without a numeric name sort last. */
function rankOf(name: string): number {
  return /^[1-9]\d{0,4}$/.test(name) ? Number(name) : Number.MAX_SAFE_INTEGER;
}
