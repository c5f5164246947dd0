import assert from "node:assert/strict";
import { clientFlags, clientFlagsAmong } from "../../../src/lib/client-flags.ts";

const member = (peerUrl: string, ...clientUrls: string[]) => ({ peerUrls: [peerUrl], clientUrls });

describe("clientFlags (client URL flags suggested for a new member)", () => {
  it("chooses a port that is unused on the member's host, starting with 2379", () => {
    const others = [
      member("http://127.0.0.1:2380", "http://localhost:2379"),
      member("http://127.0.0.1:2389", "http://127.0.0.1:2399", "unix:///n2.sock"),
    ];
    assert.deepEqual(clientFlags(["http://127.0.0.1:9024"], others), [
      ["--listen-client-urls", "http://127.0.0.1:2409"],
    ]);
    assert.deepEqual(clientFlags(["http://10.0.0.4:2380"], others), [
      ["--listen-client-urls", "http://10.0.0.4:2379"],
    ]);
  });

  it("suggests listening on all interfaces if the peer URL has a host name, and using https if the other members do", () => {
    assert.deepEqual(clientFlags(["http://n4.example:2380"], [member("http://n1:2380", "https://n1:2379")]), [
      ["--listen-client-urls", "https://0.0.0.0:2379"],
      ["--advertise-client-urls", "https://n4.example:2379"],
    ]);
  });

  it("gives different ports to members that start together on one host", () => {
    const members = [2380, 2390, 2400].map((port) => member(`http://127.0.0.1:${port}`));
    assert.deepEqual(
      members.flatMap((_, index) => clientFlagsAmong(members, index, [])),
      [2379, 2389, 2399].map((port) => ["--listen-client-urls", `http://127.0.0.1:${port}`]),
    );
  });

  it("gives restored members TLS if the backup's members or the new peer URLs have it", () => {
    const secure = [["--listen-client-urls", "https://10.0.0.1:2379"]];
    const former = [member("http://10.0.0.9:2380", "https://10.0.0.9:2379")];
    assert.deepEqual(clientFlagsAmong([member("http://10.0.0.1:2380")], 0, former), secure);
    assert.deepEqual(clientFlagsAmong([member("https://10.0.0.1:2380")], 0, []), secure);
  });
});
