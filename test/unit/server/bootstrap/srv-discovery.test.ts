import assert from "node:assert/strict";
import { UsageError } from "../../../../src/lib/errors.ts";
import { membersInDns } from "../../../../src/server/bootstrap/discovery.ts";

type Records = Record<string, readonly string[]>;

/** Returns a fake SRV resolver that behaves like node:dns. */
function resolverOf(records: Records) {
  return async (name: string) => {
    const found = records[name];
    if (found === undefined)
      throw Object.assign(new Error(`querySrv ENOTFOUND ${name}`), { code: "ENOTFOUND" });
    return found.map((text) => {
      const [host = "", port] = text.split(":");
      return { name: host, port: Number(port) };
    });
  };
}

const find = (records: Records, ownUrl: string, suffix = "") =>
  membersInDns({ domain: "example.org", suffix }, { name: "m2", peerUrls: [ownUrl] }, resolverOf(records));

describe("Member discovery through DNS SRV records", () => {
  it("returns one member per valid record, and takes the spelling of the local member's host name from its record", async () => {
    const records = {
      "_etcd-server._tcp.example.org": ["n1.example.org.:2380", "N2.example.org:2380", ".:0", "a/b:1"],
    };
    assert.deepEqual(await find(records, "http://n2.example.org:2380"), [
      { name: "m2", peerUrls: ["http://N2.example.org:2380"] },
      { name: "0", peerUrls: ["http://n1.example.org:2380"] },
    ]);
  });

  it("uses https for etcd-server-ssl records and supports a cluster name suffix", async () => {
    const records = { "_etcd-server-ssl-blue._tcp.example.org": ["n1.example.org:2380"] };
    const [self] = await find(records, "https://n1.example.org:2380", "blue");
    assert.deepEqual(self?.peerUrls, ["https://n1.example.org:2380"]);
  });

  it("fails if there are no records, if no record matches the local member's peer URL, or if the lookup times out", async () => {
    const usageError = (message: RegExp) => (error: unknown) =>
      error instanceof UsageError && message.test(error.message) && error.hint !== "";
    await assert.rejects(find({}, "http://n1:2380"), usageError(/no member SRV records found/));
    const records = { "_etcd-server._tcp.example.org": ["n1.example.org:2380"] };
    await assert.rejects(find(records, "http://10.0.0.1:2380"), usageError(/none of the SRV records/));
    const silent = () => Promise.reject(Object.assign(new Error("queryTimeout"), { code: "ETIMEOUT" }));
    const self = { name: "m", peerUrls: ["http://n1:2380"] };
    await assert.rejects(
      membersInDns({ domain: "example.org", suffix: "" }, self, silent),
      usageError(/DNS lookup of .* failed/),
    );
  });
});
