import assert from "node:assert/strict";
import {
  decodeHandshake,
  encodeHandshake,
  type Handshake,
} from "../../../../../src/server/peer/http/headers.ts";

const handshake: Handshake = {
  clusterId: 0xabcn,
  from: 2n ** 64n - 1n,
  to: 7n,
  serverVersion: "3.6.0",
  versionKnown: 1,
  peerUrls: ["http://a:1", "https://b:2"],
  fingerprint: "1-x",
  timelineId: "2-x",
  hasReceiverStarted: true,
  lastIndex: 42,
  hasLeaderContact: true,
  process: "a-1",
  connectedProcess: "b-2",
};

function roundTrip(sent: Handshake): Handshake {
  const entries = Object.entries(encodeHandshake(sent));
  return decodeHandshake(Object.fromEntries(entries.map(([name, value]) => [name.toLowerCase(), value])));
}

describe("Encoding of the peer handshake in HTTP headers", () => {
  it("round-trips every field", () => {
    assert.deepEqual(roundTrip(handshake), handshake);
  });

  it("omits URLs that are not valid in a header or are too long", () => {
    const urls = (peerUrls: string[]) => roundTrip({ ...handshake, peerUrls }).peerUrls;
    assert.deepEqual(urls(["http://a:1", "x\r\nEvil: 1", "http://ü:1", ""]), ["http://a:1"]);
    assert.deepEqual(urls([`http://${"a".repeat(2_000)}:1`]), []);
  });

  it("decodes a missing or invalid id or number as 0", () => {
    for (const value of [
      undefined,
      "",
      "xyz",
      "FEED",
      "0x1",
      "-1",
      "1.5",
      "1".repeat(17),
      "1 ",
      ["1", "2"],
    ]) {
      const { from, versionKnown } = decodeHandshake({
        "x-server-from": value,
        "x-metastore-version-known": value,
      });
      assert.deepEqual([from, versionKnown], [0n, 0], String(value));
    }
  });
});
