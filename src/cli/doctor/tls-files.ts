/** The check of `metastore doctor` for TLS files that a member could not reload, and for revocation lists that differ. */

import type { TlsState } from "../../lib/api/member-sample.ts";
import { docsPointer } from "../../lib/docs-pointer.ts";
import { countText } from "../../lib/text/format.ts";
import { type Examination, type LiveMember, noMetrics } from "./examination.ts";
import { type Finding, listText, type Outcome } from "./finding.ts";

const fileTexts: Readonly<Record<string, string>> = {
  cert: "certificate and key",
  ca: "CA file",
  crl: "revocation list",
};

/** Examines what the members report about their TLS files. etcd reports nothing. */
export function checkTlsFiles({ live, tls }: Examination): Outcome[] {
  const unread = live.filter(({ metrics, address }) => !metrics && (address.secure ?? tls !== undefined));
  return [
    ...live.flatMap(reloadFindings),
    ...["client", "peer"].flatMap((side) => listFindings(live, side)),
    ...unread.map(noMetrics),
  ];
}

function reloadFindings({ label, metrics }: LiveMember): Finding[] {
  return (metrics?.tls ?? [])
    .filter(({ failedFiles }) => failedFiles.length > 0)
    .map(({ side, failedFiles }) => ({
      id: "tls-reload-failed",
      member: label,
      message: `Member ${label} could not reload its ${listText(failedFiles.map((file) => fileTexts[file] ?? file))} for ${side} connections. It still uses the previous contents, and would not start again with these files.`,
      fix: [
        {
          text: `Search the log of ${label} for "failed to reload", which names the file and the cause. Correct the file. The member then reloads it without a restart.`,
        },
      ],
    }));
}

/** Compares the revocation lists of the members that use TLS for one kind of connection. */
function listFindings(live: readonly LiveMember[], side: string): Finding[] {
  const groups = new Map<number, { state: TlsState; labels: string[] }>();
  for (const { label, metrics } of live) {
    const state = metrics?.tls?.find((each) => each.side === side);
    if (state === undefined) continue;
    const labels = groups.get(state.revocationListHash)?.labels ?? [];
    groups.set(state.revocationListHash, { state, labels: [...labels, label] });
  }
  if (groups.size < 2) return [];
  const lists = [...groups.values()].map(({ state, labels }) => {
    const list =
      state.revocationListHash === 0
        ? "no list"
        : `a list of ${countText(state.revokedCount, "certificate")}`;
    return `${listText(labels)} ${labels.length === 1 ? "has" : "have"} ${list}`;
  });
  return [
    {
      id: "revocation-lists-differ",
      message: `The members use different revocation lists for ${side} connections: ${lists.join("; ")}. A certificate that one member rejects can still connect to another.`,
      fix: [
        {
          text: `Copy the current list to every member. Restart a member that has no list with --${side}-crl-file. See ${docsPointer("operations/tls.md", "Revoke a certificate")}.`,
        },
      ],
    },
  ];
}
