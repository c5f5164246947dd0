import assert from "node:assert/strict";
import { load, usageError } from "../config-fixture.ts";

const flags = { "discovery-endpoints": "http://a:1,b:2", "discovery-token": "t" };

describe("Cluster discovery settings", () => {
  it("are read from the --discovery-* flags, with the discovery token also serving as the cluster token", () => {
    assert.equal(load().discovery, undefined);
    const { discovery, peers } = load({ flags: { ...flags, "discovery-user": "u:p" } });
    assert.deepEqual(discovery, {
      token: "t",
      endpoints: ["http://a:1", "b:2"],
      tls: undefined,
      user: { name: "u", password: "p" },
      dialTimeoutMs: 2_000,
      requestTimeoutMs: 5_000,
    });
    assert.equal(peers.token, "t");
    const secure = { ...flags, "discovery-insecure-transport": false, "discovery-cacert": "ca.pem" };
    assert.deepEqual(load({ flags: secure }).discovery?.tls, {
      caFile: "ca.pem",
      certFile: undefined,
      keyFile: undefined,
      insecureSkipVerify: false,
    });
  });

  it("are rejected if they are incomplete or if another flag, such as --initial-cluster, also defines the initial members", () => {
    for (const wrong of [
      { "discovery-token": "t" },
      { "discovery-endpoints": "a:1" },
      { ...flags, "initial-cluster": "default=http://localhost:2380" },
      { ...flags, "discovery-srv": "example.org" },
      { "discovery-srv": "example.org", "initial-cluster": "default=http://localhost:2380" },
    ]) {
      assert.throws(
        () => load({ flags: wrong }),
        usageError(/must be set together|both define the initial members/),
      );
    }
  });
});
