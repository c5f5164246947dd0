import assert from "node:assert/strict";
import { withResolvedHosts } from "../../../../../src/server/config/sections/mismatch.ts";
import { load } from "../config-fixture.ts";

describe("withResolvedHosts", () => {
  const resolved = (advertised: string) =>
    withResolvedHosts(
      load({
        flags: {
          name: "a",
          "initial-cluster": "a=http://a.test:1,b=http://b.test:1",
          "initial-advertise-peer-urls": advertised,
        },
      }).peers,
      async (host) => [{ address: host === "a.test" ? "10.0.0.1" : host }],
    );

  it("uses the members of --initial-cluster if its host name resolves to the advertised address", async () => {
    const { mismatch, self, members } = await resolved("http://10.0.0.1:1");
    assert.deepEqual([mismatch, self.peerUrls, members.length], [undefined, ["http://a.test:1"], 2]);
  });

  it("keeps the mismatch if an address or a port differs, or a URL is only advertised", async () => {
    for (const urls of ["http://10.0.0.2:1", "http://10.0.0.1:2", "http://10.0.0.1:1,http://10.0.0.2:1"])
      assert.notEqual((await resolved(urls)).mismatch, undefined, urls);
  });
});
