import assert from "node:assert/strict";
import { ProxyMembers } from "../../../../src/cli/proxy/proxy-members.ts";
import { type MetaStoreClient, parseEndpoints } from "../../../../src/client/index.ts";

describe("The gRPC proxy's list of members", () => {
  async function refreshed(given: string): Promise<string[] | undefined> {
    const members = [{ name: "a", isLearner: false, clientUrls: ["http://a:1", "https://a:2"] }];
    const client = { cluster: { memberList: async () => ({ members }) }, setEndpoints: () => {} };
    const library = { parseEndpoints, connect: () => client as unknown as MetaStoreClient };
    const endpoints = await new ProxyMembers(library, {}, parseEndpoints(given)).refreshEndpoints(
      async () => false,
    );
    return endpoints?.map(({ name }) => name);
  }

  it("leaves out the advertised plain-text URLs if the proxy was given only TLS endpoints", async () => {
    assert.deepEqual(await refreshed("https://b:2"), ["a:2"]);
    assert.deepEqual(await refreshed("b:1"), ["a:1", "a:2"]);
  });
});
