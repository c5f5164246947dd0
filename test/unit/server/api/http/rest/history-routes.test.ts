import assert from "node:assert/strict";
import { type ByteString, EMPTY } from "../../../../../../src/lib/bytes.ts";
import { putRequest } from "../../requests.ts";
import { HttpFixture } from "../http-fixture.ts";

describe("GET /v1/history/KEY", () => {
  let fixture: HttpFixture;
  const time = "2026-01-02T03:04:05.006Z";
  const key = "/\xff" as ByteString;

  before(async () => {
    fixture = await HttpFixture.start();
    const { node } = fixture;
    // The next put has no time, because the table of commit times is empty.
    node.commitTimes.restore(Buffer.alloc(0));
    node.kv.put({ ...putRequest("", "é"), key });
    await node.leases.grant(-1n, 60);
    node.commitTimes.record(Date.parse(time));
    await node.kv.deleteRange({ key, rangeEnd: EMPTY, prevKv: false });
    node.kv.put({ ...putRequest("", ""), key, value: "\xfe" as ByteString, lease: -1n });
  });
  after(() => fixture.stop());

  const get = async (target: string) => JSON.parse((await fixture.call("GET", `/v1/history/${target}`)).text);

  it("returns each change with its value, version and lease, and its time if one was recorded", async () => {
    assert.deepEqual(await get("/%FF"), {
      keyB64: "L/8=",
      revision: 4,
      changes: [
        { type: "put", revision: 4, time, valueB64: "/g==", version: 1, lease: "ffffffffffffffff" },
        { type: "delete", revision: 3, time },
        { type: "put", revision: 2, value: "é", version: 1 },
      ],
    });
  });

  it("continues with the next page if `before` is set to `next`", async () => {
    const { next } = await get("?key=/%FF&limit=2");
    const last = await get(`?key=/%FF&limit=2&keysOnly&before=${next}`);
    assert.deepEqual([last.changes, last.next], [[{ type: "put", revision: 2, version: 1 }], undefined]);
  });

  it("returns an empty list for a key that has never existed", async () => {
    assert.deepEqual(await get("none"), { key: "none", revision: 4, changes: [] });
  });

  it("rejects an empty key and a limit outside 1 to 1000", async () => {
    for (const target of ["", "k?limit=0", "k?limit=1001"])
      assert.equal((await get(target)).status, 400, target);
  });
});
