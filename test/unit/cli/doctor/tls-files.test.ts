import assert from "node:assert/strict";
import type { Examination } from "../../../../src/cli/doctor/examination.ts";
import type { Finding } from "../../../../src/cli/doctor/finding.ts";
import { checkTlsFiles } from "../../../../src/cli/doctor/tls-files.ts";
import { parseMetrics } from "../../../../src/lib/metrics/metrics-parser.ts";
import { MetricsRegistry } from "../../../../src/server/metrics/index.ts";
import { declareCertificateMetrics } from "../../../../src/server/secrets/index.ts";
import type { TlsPart } from "../../../../src/server/secrets/tls-reloader.ts";

/** Checks the metrics of members n1, n2 and so on, which have the given state for peer connections. */
async function check(...members: { revoked?: string[]; failed?: TlsPart[] }[]): Promise<Finding[]> {
  const live = members.map(async ({ revoked, failed }, i) => {
    const registry = new MetricsRegistry();
    const material = { cert: "", key: "", revoked: revoked && new Set(revoked) };
    const peer = { rules: { isClientCertRequired: true }, material, failedParts: new Set(failed) };
    declareCertificateMetrics(registry, { client: undefined, peer });
    return { label: `n${i + 1}`, metrics: parseMetrics(await registry.render()) };
  });
  return checkTlsFiles({ live: await Promise.all(live) } as unknown as Examination) as Finding[];
}

describe("checkTlsFiles", () => {
  it("reports nothing if all members revoke the same certificates, or none has a list", async () => {
    assert.deepEqual(await check({ revoked: ["0A", "0B"] }, { revoked: ["0B", "0A"] }), []);
    assert.deepEqual(await check({}, {}), []);
  });

  it("reports lists of the same length that revoke different certificates", async () => {
    const [finding, ...others] = await check({ revoked: ["0A"] }, { revoked: ["0B"] }, { revoked: ["0A"] });
    assert.deepEqual([finding?.id, others], ["revocation-lists-differ", []]);
    assert.match(
      finding!.message,
      /peer connections: n1 and n3 have a list of 1 certificate; n2 has a list of 1 /,
    );
  });

  it("reports a member without a list, even if the list of the others is still empty", async () => {
    const [finding] = await check({ revoked: [] }, {});
    assert.match(finding!.message, /n2 has no list/);
    assert.match(finding!.fix[0]!.text, /--peer-crl-file/);
  });

  it("names the member and the files of a failed reload", async () => {
    const [finding, ...others] = await check({}, { failed: ["crl"] });
    assert.deepEqual([finding?.id, finding?.member, others], ["tls-reload-failed", "n2", []]);
    assert.match(finding!.message, /its revocation list for peer connections/);
  });

  it("does not pass if the metrics of a member with TLS cannot be read", () => {
    const live = [{ label: "n1", endpoint: "a:1", address: { secure: true } }];
    assert.deepEqual(checkTlsFiles({ live } as unknown as Examination), [
      { notChecked: "/metrics of n1 could not be read at a:1" },
    ]);
  });
});
