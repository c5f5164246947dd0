import assert from "node:assert/strict";
import { networkInterfaces } from "node:os";
import { parseListenAddress } from "../../../../src/cli/input/listen-address.ts";
import { isSelfEndpoint } from "../../../../src/cli/proxy/self-address.ts";
import { parseEndpoint } from "../../../../src/client/transport/endpoint.ts";

const owns = (listen: string, endpoint: string) =>
  isSelfEndpoint(parseEndpoint(endpoint), parseListenAddress(listen));

describe("The check whether a proxy's endpoint is the proxy itself", () => {
  it("recognises the listen address in different spellings (CVE-2020-15114)", async () => {
    const local = Object.values(networkInterfaces())
      .flat()
      .filter((each) => each?.family === "IPv4");
    for (const [listen, ...endpoints] of [
      ["127.0.0.1:9", "http://127.0.0.1:9", "localhost:9", "127.1:9", "0.0.0.0:9", "[::ffff:7f00:1]:9"],
      ["0.0.0.0:9", "127.0.0.7:9", "[::ffff:0:0]:9", ...local.map((each) => `${each?.address}:9`)],
      ["[0::0]:9", "127.0.0.1:9"],
      ["[::1]:9", "[0:0::1]:9", "[0::]:9"],
    ])
      for (const endpoint of endpoints)
        assert.equal(await owns(listen!, endpoint), true, `${listen} ${endpoint}`);
  });

  it("does not match another port or address", async () => {
    for (const endpoint of ["127.0.0.1:8", "127.0.0.2:9", "[::1]:9", "unix://a:9"])
      assert.equal(await owns("127.0.0.1:9", endpoint), false, endpoint);
    for (const endpoint of ["203.0.113.9:9", "[::1]:9"])
      assert.equal(await owns("0.0.0.0:9", endpoint), false, endpoint);
  });
});
