import assert from "node:assert/strict";
import { MetricsRegistry } from "../../../../src/server/metrics/index.ts";
import { declareCertificateMetrics } from "../../../../src/server/secrets/index.ts";
import type { CertificateRequest, TlsMaterial } from "../../../../src/tls/index.ts";
import { caFile, certificate } from "../../tls/tls-fixture.ts";

const DAY_SECONDS = 86_400;
const endingOnDay = (day: number, request: Partial<CertificateRequest> = {}) =>
  certificate("name", { startWallMs: DAY_SECONDS * 1e3, endWallMs: day * DAY_SECONDS * 1e3, ...request });
const caEndingOnDay = (day: number) => endingOnDay(day, { isCa: true });

/** Declares the metrics for a peer source. `days` returns the day of each file's series. */
function expose(material: TlsMaterial) {
  const registry = new MetricsRegistry();
  const peer = { rules: { isClientCertRequired: false }, material, failedParts: new Set<never>() };
  declareCertificateMetrics(registry, { client: undefined, peer });
  const days = async (bound: "after" | "before"): Promise<Record<string, number>> => {
    const pattern = new RegExp(`^\\w+_not_${bound}_\\w+\\{file="(.*)",side="peer"\\} (.*)$`, "gm");
    const series = [...(await registry.render()).matchAll(pattern)];
    return Object.fromEntries(series.map(([, file, seconds]) => [file, Number(seconds) / DAY_SECONDS]));
  };
  return { peer, days };
}

describe("The certificate metrics", () => {
  it("report the validity period of each file, and follow a reload", async () => {
    const ca = await caEndingOnDay(30);
    const { peer, days } = expose({
      ...(await endingOnDay(10)),
      dialling: await endingOnDay(20),
      ca: caFile(ca),
    });
    assert.deepEqual(await days("after"), { cert: 10, "client-cert": 20, ca: 30 });
    assert.deepEqual(await days("before"), { cert: 1, "client-cert": 1, ca: 1 });
    peer.material = await endingOnDay(40);
    assert.deepEqual(await days("after"), { cert: 40 });
  });

  it("report an intermediate CA that expires before the member's certificate", async () => {
    const issuer = await caEndingOnDay(5);
    const { cert, key } = await endingOnDay(10, { issuer });
    assert.deepEqual(await expose({ cert: cert + issuer.cert, key }).days("after"), { cert: 5 });
  });

  it("report the CA that issued the member's certificate if the CA file has several", async () => {
    const [retired, issuer, next] = [
      await caEndingOnDay(5),
      await caEndingOnDay(20),
      await caEndingOnDay(90),
    ];
    const { days } = expose({ ...(await endingOnDay(10, { issuer })), ca: caFile(retired, issuer, next) });
    assert.deepEqual(await days("after"), { cert: 10, ca: 20 });
  });
});
