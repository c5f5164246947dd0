import assert from "node:assert/strict";
import { createSecureContext } from "node:tls";
import { opensslCiphers } from "../../../../../src/server/config/flags/cipher-suites.ts";
import { usageError } from "../config-fixture.ts";

describe("opensslCiphers", () => {
  it("returns OpenSSL names that Node accepts, in the given order after the TLS 1.3 suites", () => {
    const names = ["RSA", "ECDSA"].flatMap((kind) =>
      [
        "AES_256_GCM_SHA384",
        "AES_128_GCM_SHA256",
        "CHACHA20_POLY1305_SHA256",
        "CHACHA20_POLY1305",
        "AES_128_CBC_SHA",
      ].map((cipher) => `TLS_ECDHE_${kind}_WITH_${cipher}`),
    );
    for (const name of names) createSecureContext({ ciphers: opensslCiphers([name])! });
    assert.match(
      opensslCiphers(names) ?? "",
      /^TLS_AES_128_GCM_SHA256:.*:ECDHE-RSA-AES256-GCM-SHA384:ECDHE-RSA-AES128-GCM-SHA256:ECDHE-RSA-CHACHA20-POLY1305:/,
    );
    assert.equal(opensslCiphers([]), undefined);
  });

  it("rejects unknown suites by name", () => {
    assert.throws(() => opensslCiphers(["x"]), usageError(/unexpected TLS cipher suite "x"/));
  });

  it("leaves out weak suites with a warning (GHSA-5x4g-q5rc-36jp)", () => {
    const strong = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256";
    const warnings: string[] = [];
    assert.equal(
      opensslCiphers(["TLS_RSA_WITH_AES_128_CBC_SHA256", strong], warnings),
      opensslCiphers([strong]),
    );
    assert.match(warnings.join(), /not enabling TLS_RSA_WITH_AES_128_CBC_SHA256,/);
  });
});
