import assert from "node:assert/strict";
import { load, saying } from "../config-fixture.ts";

const flags = { "discovery-endpoints": "http://a:1,b:2", "discovery-token": "t" };

describe("The flags of discovery", () => {
  it("name another cluster, how to speak with it, and the new cluster, whose ids come from the token", () => {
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

  it("are refused when one is missing, or the members are named too", () => {
    for (const wrong of [
      { "discovery-token": "t" },
      { "discovery-endpoints": "a:1" },
      { ...flags, "initial-cluster": "default=http://localhost:2380" },
      { ...flags, "discovery-srv": "example.org" },
      { "discovery-srv": "example.org", "initial-cluster": "default=http://localhost:2380" },
    ]) {
      assert.throws(() => load({ flags: wrong }), saying(/belong together|both say/));
    }
  });
});
