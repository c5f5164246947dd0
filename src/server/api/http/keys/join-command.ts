/** Builds the start command that the HTTP API returns to an operator who has added a member. */

import type { Member } from "../../../../codec/index.ts";
import { clientFlags } from "../../../../lib/client-flags.ts";

/**
 * Returns the "metastore serve" command line that starts a newly added member.
 *
 * In that command, `--cluster` lists one peer URL per member, and `--id` gives the new member's number. The
 * number normally selects the member's URL by its position in the list. If it would select the wrong one, the
 * command passes the right URL explicitly.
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
