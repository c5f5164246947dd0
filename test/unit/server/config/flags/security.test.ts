import assert from "node:assert/strict";
import { load, usageError } from "../config-fixture.ts";

function read(flags: Record<string, string>) {
  const { jwt, tokenTtlMs, bcryptCost, passwordLengthMin, isCertificateUser } = load({ flags });
  return { jwt, tokenTtlMs, bcryptCost, passwordLengthMin, isCertificateUser };
}

describe("The authentication flags", () => {
  it("rejects --gateway-cert-auth without --client-cert-auth", () => {
    assert.throws(() => read({ "gateway-cert-auth": "true" }), /needs --client-cert-auth/);
  });

  it("rejects --initial-admin without --client-cert-auth", () => {
    assert.throws(() => read({ "initial-admin": "admin" }), /needs --client-cert-auth/);
  });

  it("rejects --initial-admin if no client listener has TLS", () => {
    const flags = { "initial-admin": "admin", "client-cert-auth": "true", "trusted-ca-file": "ca" };
    assert.throws(() => read(flags), /needs an https client URL/);
  });

  it("defaults to simple tokens with a five-minute TTL and bcrypt cost 10", () => {
    const usual = {
      jwt: undefined,
      tokenTtlMs: 300_000,
      bcryptCost: 10,
      passwordLengthMin: 0,
      isCertificateUser: false,
    };
    assert.deepEqual(read({}), usual);
    assert.deepEqual(read({ "auth-token": "simple", "auth-token-ttl": "0" }), usual);
  });

  it("parses etcd's JWT options in --auth-token", () => {
    const text = "jwt,pub-key=a.pem,priv-key=b.pem,sign-method=RS256,ttl=5s";
    assert.deepEqual(read({ "auth-token": text }).jwt, {
      signMethod: "RS256",
      ttlMs: 5_000,
      publicKeyFile: "a.pem",
      privateKeyFile: "b.pem",
    });
    assert.equal(read({ "auth-token": "jwt,priv-key=b,sign-method=EdDSA" }).jwt?.ttlMs, 300_000);
  });

  it("rejects invalid token options and an out-of-range bcrypt cost", () => {
    for (const text of [
      "oauth",
      "jwt",
      "jwt,sign-method=none",
      "jwt,sign-method=RS256,ttl",
      "jwt,sign-method=RS256,sign-method=RS256",
    ])
      assert.throws(() => read({ "auth-token": text }), usageError(/^--auth-token/), text);
    assert.throws(() => read({ "bcrypt-cost": "31" }), usageError(/bcrypt-cost/));
  });
});
