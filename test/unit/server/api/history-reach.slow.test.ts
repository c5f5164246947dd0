import assert from "node:assert/strict";
import { base64, type Headers, type Json } from "./api-clients.ts";
import { AuthFixture, spanOf } from "./auth-fixture.ts";

/** Every key and value that was gone before `alice` was given its prefix contains this word. */
const HIDDEN = "hidden";
const OPERATIONS = { onlyA: "1-aaaaaaaaaa", both: "1-bbbbbbbbbb" };

function assertNothingHidden(value: unknown): void {
  if (typeof value === "string")
    assert.ok(!(value + Buffer.from(value, "base64").toString("latin1")).includes(HIDDEN), value);
  else if (typeof value === "object" && value !== null) Object.values(value).forEach(assertNothingHidden);
}

describe("The history of a user who was given a/ at revision 4 and b/ at revision 8", () => {
  describe("in a store that was never compacted", () => testReach(0));
  describe("after a compaction between the grants", () => testReach(6));
  describe("after a compaction of all revisions", () => testReach(10));
});

function testReach(compactRevision: number): void {
  const fixture = new AuthFixture();
  const [a, b] = [spanOf("a/", "a0"), spanOf("b/", "b0")];
  let alice: Headers;

  const put = (key: string, value: string) => ({ request_put: { key: base64(key), value: base64(value) } });
  const remove = (key: string) => ({ request_delete_range: spanOf(key) });
  const write = (success: Json[], operation = "") =>
    fixture.clients.gRPC.invoke(
      "KV/Txn",
      { success },
      { ...fixture.rootHeaders, "metastore-operation": operation },
    );

  async function call(rpc: string, request: Json, headers = alice): Promise<Json> {
    const response = await fixture.clients.gRPC.invoke(rpc, request, headers);
    if (headers === alice) assertNothingHidden(response);
    return response;
  }

  /** Returns the changes of a query and its distinct gaps, in the order of their arrival. */
  async function read(request: Json, headers = alice): Promise<string[]> {
    const items = new Set<string>();
    let start: Json | undefined;
    do {
      const {
        changes = [],
        gap,
        next,
      } = await call("History/Changes", { prev_kv: true, start, ...request }, headers);
      for (const { record } of changes) {
        const item = `${record.mod_revision} ${atob(record.key)}`;
        assert.ok(!items.has(item), item);
        items.add(item);
      }
      if (gap !== undefined) items.add(`gap to ${gap.to}${gap.is_before_grant ? "" : " for everyone"}`);
      start = next;
    } while (start !== undefined);
    return [...items];
  }

  async function get(target: string): Promise<Json> {
    const headers = { authorization: `Bearer ${alice["authorization"]}` };
    const response = await fetch(`http://${fixture.address}/v1/${target}`, { headers });
    const text = await response.text();
    const json: Json = text.startsWith("{") ? JSON.parse(text) : { value: text };
    assertNothingHidden(json);
    return { ...json, status: response.status };
  }

  before(async function () {
    this.timeout(60_000);
    await fixture.start();
    await write([put("a/old", HIDDEN), put(`a/${HIDDEN}`, "")]); // Revision 2
    await write([put("a/old", "last year"), remove(`a/${HIDDEN}`)]);
    await write([put("other", "")]);
    await fixture.addUser("alice", [["READWRITE", "a/", "a0"]]);
    alice = await fixture.authenticate("alice");
    await write([put("a/old", "mistake")], OPERATIONS.onlyA); // Revision 5
    await write([put("a/new", ""), put("b/old", HIDDEN), put(`b/${HIDDEN}`, "")], OPERATIONS.both);
    await write([put("b/old", "kept"), remove(`b/${HIDDEN}`)]);
    await write([put("other", "")]); // Revision 8
    await fixture.root("Auth/RoleGrantPermission", { name: "alice0", perm: { permType: "READ", ...b } });
    await write([remove("b/old")]);
    await write([put("other", "")]);
    if (compactRevision > 0) await fixture.root("KV/Compact", { revision: compactRevision, physical: true });
  });
  after(() => fixture.end());

  it("has the changes of each prefix from its grant on, and a gap before", async () => {
    for (const limit of [0, 1]) {
      assert.deepEqual(await read({ ranges: [a], limit }), ["6 a/new", "5 a/old", "gap to 4"]);
      assert.deepEqual(await read({ ranges: [b], limit }), ["9 b/old", "gap to 8"]);
      const both = await read({ ranges: [a, b], limit });
      assert.deepEqual(both.toSorted(), ["5 a/old", "6 a/new", "9 b/old", "gap to 8"]);
      const oldestFirst = await read({ ranges: [a, b], limit, oldest_first: true });
      assert.deepEqual(oldestFirst, ["gap to 8", "5 a/old", "6 a/new", "9 b/old"]);
    }
  });

  it("has a gap exactly if the requested revisions or times reach before a grant", async () => {
    for (const oldest_first of [false, true])
      for (let from = 2; from <= 10; from++)
        for (let to = from; to <= 10; to++) {
          const items = await read({ ranges: [a, b], from_revision: from, to_revision: to, oldest_first });
          const changes = ["5 a/old", "6 a/new", "9 b/old"].filter(
            (item) => +item[0]! >= from && +item[0]! <= to,
          );
          assert.deepEqual(
            items.toSorted(),
            [...changes, ...(from <= 8 ? ["gap to 8"] : [])],
            `${from}..${to}`,
          );
        }
    assert.deepEqual(await read({ ranges: [a, b], since_ms: Date.now() + 3_600_000 }), []);
  });

  it("has no gap in an operation that left the later prefix alone", async () => {
    const request = { ranges: [a, b], from_revision: 5 };
    for (const oldest_first of [false, true]) {
      assert.deepEqual(await read({ ...request, oldest_first, operation: OPERATIONS.onlyA }), ["5 a/old"]);
      assert.deepEqual(await read({ ...request, oldest_first, operation: OPERATIONS.both }), [
        "6 a/new",
        "gap to 8",
      ]);
    }
  });

  it("carries the version that a key had at the grant, however old it is", async () => {
    const { changes } = await call("History/Changes", { ranges: [a], to_revision: 5, prev_kv: true });
    assert.equal(atob(changes[0].previous.value), "last year");
  });

  it("returns nothing earlier for a position that the user has made up", async () => {
    for (const oldest_first of [false, true])
      for (let revision = 0; revision <= 11; revision++)
        for (const sub of [0, 1])
          await call("History/Changes", {
            ranges: [a, b],
            prev_kv: true,
            oldest_first,
            start: { revision, sub },
          });
  });

  it("has the states from the grant on", async () => {
    const stateOf = async (range: Json, revision: number) => {
      const { records = [], gap } = await call("History/PastRange", { ...range, revision, is_counted: true });
      return gap ? `gap to ${gap.to}` : records.map(({ value = "" }: Json) => atob(value)).join();
    };
    assert.deepEqual([await stateOf(a, 3), await stateOf(a, 4)], ["gap to 4", "last year"]);
    assert.deepEqual([await stateOf(b, 7), await stateOf(b, 8)], ["gap to 8", "kept"]);
  });

  it("has no stamp of an earlier version", async () => {
    const versions = [2, 5].map((revision) => ({ key: base64("a/old"), revision }));
    versions.push({ key: base64(`a/${HIDDEN}`), revision: 3 });
    const { stamps } = await call("History/Stamps", { versions });
    assert.deepEqual(
      stamps.map(({ author }: Json) => author ?? ""),
      ["", "root", ""],
    );
  });

  it("is the same over REST", async () => {
    const { changes, compactRevision, isBeforeGrant } = await get("history/a/old");
    assert.deepEqual(
      [changes.map(({ value }: Json) => value), compactRevision, isBeforeGrant],
      [["mistake", "last year"], 5, true],
    );
    const list = await get("changes");
    assert.deepEqual([list["compactRevision"], list["isBeforeGrant"]], [9, true]);
    assert.equal(Math.min(...list["sets"].map(({ from }: Json) => from)), 5);
    for (let revision = 2; revision <= 10; revision++) {
      assert.equal((await get(`keys/a/old?revision=${revision}`))["status"], revision < 4 ? 400 : 200);
      assert.equal((await get(`keys/b/?prefix&revision=${revision}`))["status"], revision < 8 ? 400 : 200);
      for (const target of [
        `changes?before=${revision}`,
        `changes/keys?from=${revision}`,
        `changes/keys?from=1&to=${revision}&newestFirst`,
        `history/b/old?before=${revision}`,
      ])
        assert.equal((await get(target))["status"], 200, target);
    }
  });

  it("is complete for root", async () => {
    assert.equal((await read({ ranges: [a, b] }, fixture.rootHeaders)).length, 11);
  });

  it("does not name the grant as the reason for changes that are forgotten", async () => {
    await fixture.root("History/Forget", { revision: 8 });
    assert.deepEqual(await read({ ranges: [a, b] }), ["9 b/old", "gap to 8 for everyone"]);
    assert.deepEqual(await read({ ranges: [a, b], oldest_first: true }), [
      "gap to 8 for everyone",
      "9 b/old",
    ]);
  });
}
