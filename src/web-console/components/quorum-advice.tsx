/** Says that the member has no quorum, and what to do about it. */

import { countText } from "../../lib/text/format.ts";
import { Notice } from "./states.tsx";

/** @param props.voters - The number of voting members, which a user that has not signed in cannot read. */
export function QuorumAdvice({ voters }: { readonly voters?: number }) {
  const quorum =
    voters === undefined
      ? "most of its voters"
      : `${Math.floor(voters / 2) + 1} of its ${countText(voters, "voter")}`;
  return (
    <Notice tone="bad">
      <strong>This member sees no quorum, and cannot accept writes or sign users in.</strong> The cluster
      needs {quorum} to elect and keep a leader. If this lasts for more than a few seconds:
      <ol class="steps">
        <li>
          Run <code>metastore doctor</code>. It checks every member and prints the next steps.
        </li>
        <li>
          Start the stopped members with their data directories, or repair the network between them. The
          cluster then recovers by itself, with all acknowledged writes.
        </li>
        <li>
          Only if most members have lost their data for good, follow every step of “A majority is permanently
          lost” in the troubleshooting guide, whose path <code>metastore doctor</code> prints. That procedure
          can lose writes. Until then, delete no data directory.
        </li>
      </ol>
    </Notice>
  );
}
