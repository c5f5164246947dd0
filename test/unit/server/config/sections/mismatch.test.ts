import assert from "node:assert/strict";
import { withResolvedHosts } from "../../../../../src/server/config/sections/members.ts";
import { load } from "../config-fixture.ts";

describe("Matching the advertised peer URLs against --initial-cluster through DNS", () => {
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

  it("accepts --initial-cluster if it lists this member by a host name that resolves to the advertised address", async () => {
    const { mismatch, self, members } = await resolved("http://10.0.0.1:1");
    assert.deepEqual([mismatch, self.peerUrls, members.length], [undefined, ["http://a.test:1"], 2]);
  });

  it("still reports a mismatch if an address or a port differs, or if an advertised URL is missing from --initial-cluster", async () => {
    for (const urls of ["http://10.0.0.2:1", "http://10.0.0.1:2", "http://10.0.0.1:1,http://10.0.0.2:1"])
      assert.notEqual((await resolved(urls)).mismatch, undefined, urls);
  });
});
