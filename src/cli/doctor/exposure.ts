/** The check of `metastore doctor` for ports that untrusted clients can use. Each member reports its own exposure. */

import { type Exposure, exposures } from "../../lib/api/member-sample.ts";
import { docsPointer } from "../../lib/docs-pointer.ts";
import { checkMetrics, type Examination } from "./examination.ts";
import type { Outcome } from "./finding.ts";

const texts: Record<Exposure, { readonly problem: string; readonly fix: string; readonly page: string }> = {
  "client-port-unencrypted": {
    problem:
      "accepts clients from other hosts without TLS, so keys and passwords are readable on the network",
    fix: "Restart it with --cert-file, --key-file and only https client URLs, or listen on a loopback address.",
    page: docsPointer("operations/tls.md"),
  },
  "client-port-unauthenticated": {
    problem: "has authentication off, so every client that it accepts can read and change all keys",
    fix: "Enable authentication, or require client certificates with --trusted-ca-file.",
    page: docsPointer("guides/authentication.md"),
  },
  "peer-port-unauthenticated": {
    problem:
      "verifies no certificates on its peer port, so any client that reaches the port can act as a member, and with --rejoin can copy all data",
    fix: "Use https peer URLs with --peer-cert-file, --peer-key-file and --peer-trusted-ca-file. --peer-auto-tls does not verify certificates.",
    page: docsPointer("operations/tls.md"),
  },
};

export function checkExposure(examination: Examination): Promise<Outcome[]> {
  return checkMetrics(examination, ({ label }, metrics) => {
    if (metrics.exposures === undefined) return [{ notApplicable: "etcd does not report it" }];
    return exposures
      .filter((id) => metrics.exposures?.includes(id))
      .map((id) => {
        const { problem, fix, page } = texts[id];
        const text = `${fix} See ${page}.`;
        return { id, member: label, message: `Member ${label} ${problem}.`, fix: [{ text }] };
      });
  });
}
