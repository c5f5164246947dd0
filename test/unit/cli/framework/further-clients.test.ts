import assert from "node:assert/strict";
import { securedEndpoints } from "../../../../src/cli/framework/further-clients.ts";
import { parseEndpoints } from "../../../../src/client/index.ts";

describe("The further clients that a command creates for single members", () => {
  const user = { name: "root", password: "secret" };
  const secured = (given: object, endpoints: string[], options: object = { user }) =>
    securedEndpoints({ parseEndpoints }, given, { ...options, endpoints });

  it("send no password in plain text if the user gave only TLS endpoints", () => {
    for (const given of [{ endpoints: "https://a:1" }, { endpoints: "a:1", tls: {} }])
      assert.deepEqual(secured(given, ["a:1", "http://b:1"]), ["https://a:1", "https://b:1"]);
  });

  it("use the scheme that the user gave for an address, and otherwise the advertised one", () => {
    const given = { endpoints: "https://a:1,http://b:1" };
    assert.deepEqual(secured(given, ["a:1", "b:1", "http://c:1", "unix:///s"]), [
      "https://a:1",
      "http://b:1",
      "http://c:1",
      "unix:///s",
    ]);
    assert.deepEqual(secured({ endpoints: "https://a:1" }, ["http://b:1"], {}), ["http://b:1"]);
  });
});
