/** The check of `metastore doctor` that all given endpoints are members of one cluster with one timeline. */

import { docsPointer } from "../../lib/docs-pointer.ts";
import type { ClusterSample } from "../../monitor/index.ts";
import type { Finding } from "./finding.ts";

export function checkIdentity({ conflict, unlisted = [] }: ClusterSample): Finding[] {
  const findings = unlisted.map(
    ({ endpoint, failure }): Finding => ({
      id: "endpoint-unlisted",
      message: `The endpoint ${endpoint} is not a working address of any member (${failure}).`,
      fix: [
        {
          text: "If the address is outdated, remove it from the endpoints of all clients. Otherwise, check its server.",
        },
      ],
    }),
  );
  if (conflict === undefined) return findings;
  const fix = [
    { text: "If an address is wrong, correct it in the endpoints of all clients." },
    {
      text: `If these servers should be one cluster, stop their clients, and follow ${docsPointer("operations/troubleshooting.md", "The endpoints belong to different clusters")}.`,
    },
  ];
  const message = `Clients can read and write different data, because ${conflict}.`;
  return [{ id: "clusters-differ", message, fix }, ...findings];
}
