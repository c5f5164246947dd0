import assert from "node:assert/strict";
import { UsageError } from "../../../../src/lib/errors.ts";
import { membersInDns } from "../../../../src/server/bootstrap/srv-discovery.ts";

type Records = Record<string, readonly string[]>;

/** As node:dns answers. */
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

describe("Members that DNS names", () => {
  it("are one for each SRV record, this one among them by its peer URL, as the record writes it", async () => {
    const records = {
      "_etcd-server._tcp.example.org": ["n1.example.org.:2380", "N2.example.org:2380", ".:0", "a/b:1"],
    };
    assert.deepEqual(await find(records, "http://n2.example.org:2380"), [
      { name: "m2", peerUrls: ["http://N2.example.org:2380"] },
      { name: "0", peerUrls: ["http://n1.example.org:2380"] },
    ]);
  });

  it("speak TLS where the records are those of etcd-server-ssl, and may be one of several clusters", async () => {
    const records = { "_etcd-server-ssl-blue._tcp.example.org": ["n1.example.org:2380"] };
    const [self] = await find(records, "https://n1.example.org:2380", "blue");
    assert.deepEqual(self?.peerUrls, ["https://n1.example.org:2380"]);
  });

  it("are not guessed where there are no records, none of this member, or no answer", async () => {
    const refused = (said: RegExp) => (error: unknown) =>
      error instanceof UsageError && said.test(error.message) && error.hint !== "";
    await assert.rejects(find({}, "http://n1:2380"), refused(/has no SRV records/));
    const records = { "_etcd-server._tcp.example.org": ["n1.example.org:2380"] };
    await assert.rejects(find(records, "http://10.0.0.1:2380"), refused(/none of the records/));
    const silent = () => Promise.reject(Object.assign(new Error("queryTimeout"), { code: "ETIMEOUT" }));
    const self = { name: "m", peerUrls: ["http://n1:2380"] };
    await assert.rejects(
      membersInDns({ domain: "example.org", suffix: "" }, self, silent),
      refused(/cannot be looked up/),
    );
  });
});
