import assert from "node:assert/strict";
import { base64, type Headers, type Json } from "./api-clients.ts";
import { AuthFixture, DENIED, failureOf, spanOf } from "./auth-fixture.ts";

/** Every key, value, note and author that the user `alice` must not see contains this word. */
const HIDDEN = "hidden";

function textsIn(value: unknown): string[] {
  if (typeof value === "string") return [value, Buffer.from(value, "base64").toString("latin1")];
  return typeof value === "object" && value !== null ? Object.values(value).flatMap(textsIn) : [];
}

function assertNothingHidden(response: unknown): void {
  assert.deepEqual(
    textsIn(response).filter((text) => text.includes(HIDDEN)),
    [],
  );
}

for (const place of ["the store", "the change log"]) {
  describe(`The history of a user's own prefix, read from ${place}`, () => {
    const fixture = new AuthFixture();
    const own = spanOf("m/", "m0");
    let alice: Headers;
    const call = (rpc: string, request: Json) => fixture.clients.gRPC.invoke(rpc, request, alice);

    /** The other keys sort directly before and after the user's, so that they share a block of a file. */
    before(async function () {
      this.timeout(60_000);
      await fixture.start();
      await fixture.addUser("alice", [["READWRITE", "m/", "m0"]]);
      await fixture.addUser(`${HIDDEN}-user`, [["READWRITE", "\0", "\0"]]);
      alice = await fixture.authenticate("alice");
      const other = { ...(await fixture.authenticate(`${HIDDEN}-user`)), "metastore-note": `${HIDDEN}-note` };
      const put = (key: string, value: string) => ({
        request_put: { key: base64(key), value: base64(value) },
      });
      const otherPuts = [put(`m.${HIDDEN}`, HIDDEN), put(`m0${HIDDEN}`, HIDDEN)];
      const write = (success: Json[], headers: Headers) =>
        fixture.clients.gRPC.invoke("KV/Txn", { success }, headers);
      await write([put("m/a", "one")], { ...alice, "metastore-note": "mine" }); // Revision 2
      await write(otherPuts, other);
      await write([...otherPuts, put("m/a", "two"), put("m/b", "two")], fixture.rootHeaders); // Revision 4
      await write(otherPuts, other);
      await write([{ request_delete_range: spanOf("\0", "\0") }], fixture.rootHeaders); // Revision 6
      await write(otherPuts, other);
      if (place === "the change log") await fixture.root("KV/Compact", { revision: 7, physical: true });
    });
    after(() => fixture.end());

    async function pagesOf(request: Json): Promise<Json[]> {
      const pages: Json[] = [];
      do {
        const start = pages.at(-1)?.["next"];
        pages.push(await call("History/Changes", { ranges: [own], prev_kv: true, start, ...request }));
      } while (pages.at(-1)?.["next"] !== undefined);
      assertNothingHidden(pages);
      return pages;
    }

    const changesOf = async (request: Json): Promise<string[]> =>
      (await pagesOf(request))
        .flatMap(({ changes = [] }) => changes)
        .map(({ record }: Json) => `${record.mod_revision} ${atob(record.key)}`);

    async function get(target: string): Promise<{ status: number; json: Json }> {
      const headers = { authorization: `Bearer ${alice["authorization"]}` };
      const response = await fetch(`http://${fixture.address}/v1/${target}`, { headers });
      const text = await response.text();
      const json: Json = text.startsWith("{") ? JSON.parse(text) : { value: text };
      assertNothingHidden(json);
      return { status: response.status, json };
    }

    it("lists only the user's keys, also of a revision that changed other keys", async () => {
      for (const limit of [0, 1]) {
        assert.deepEqual(await changesOf({ limit }), ["6 m/a", "6 m/b", "4 m/a", "4 m/b", "2 m/a"]);
        const oldestFirst = await changesOf({ limit, oldest_first: true });
        assert.deepEqual(oldestFirst, ["2 m/a", "4 m/a", "4 m/b", "6 m/a", "6 m/b"]);
      }
    });

    it("responds alike to a filter that matches only other keys and to one that matches nothing", async () => {
      assert.deepEqual(await changesOf({ note: "mine", authors: ["alice"] }), ["2 m/a"]);
      const bodies = async (filter: Json) =>
        (await pagesOf({ ...filter, limit: 1 })).map(({ header: _, ...body }) => body);
      assert.deepEqual(await bodies({ note: `${HIDDEN}-note` }), await bodies({ note: "none" }));
      assert.deepEqual(await bodies({ authors: [`${HIDDEN}-user`] }), await bodies({ authors: ["none"] }));
    });

    it("returns no other key for a position that the user has made up", async () => {
      for (let revision = 1; revision <= 8; revision++)
        for (const sub of [0, 1, 3]) {
          const request = { ranges: [own], prev_kv: true, limit: 1, start: { revision, sub } };
          assertNothingHidden(await call("History/Changes", request));
        }
    });

    it("rejects a range that reaches beyond the permission, whatever the filter or position", async () => {
      const { next } = await call("History/Changes", { ranges: [own], limit: 1 });
      for (const span of [spanOf("m.", "m0"), spanOf("m/", "m1"), spanOf("m/", "\0"), spanOf("m0")]) {
        for (const fields of [{}, { start: next }, { authors: ["alice"] }, { keys_only: true }])
          assert.equal(await failureOf(call("History/Changes", { ranges: [own, span], ...fields })), DENIED);
        assert.equal(await failureOf(call("History/PastRange", { ...span, revision: 4 })), DENIED);
      }
      const versions = [{ key: base64(`m0${HIDDEN}`), revision: 3 }];
      assert.equal(await failureOf(call("History/Stamps", { versions })), DENIED);
    });

    it("returns and counts only the user's keys in a past state", async () => {
      const counts: number[] = [];
      for (let revision = 2; revision <= 7; revision++) {
        const response = await call("History/PastRange", { ...own, revision, is_counted: true });
        assertNothingHidden(response);
        counts.push(Number(response["count"] ?? 0));
        assert.equal(response["records"]?.length ?? 0, counts.at(-1));
      }
      assert.deepEqual(counts, [1, 1, 2, 2, 0, 0]);
    });

    it("shows only the user's keys over REST", async () => {
      for (const prefix of ["m/", "m", ""]) {
        const { sets, leasedCount } = (await get(`changes?prefix=${prefix}`)).json;
        assert.deepEqual(
          sets.map(({ from, to, counts, commonPrefix }: Json) => [from, to, counts, commonPrefix.key]),
          [
            [6, 6, { created: 0, changed: 0, deleted: 2 }, "m/"],
            [4, 4, { created: 1, changed: 1, deleted: 0 }, "m/"],
            [2, 2, { created: 1, changed: 0, deleted: 0 }, "m/"],
          ],
        );
        assert.equal(leasedCount, 0);
        assert.equal((await get(`changes/keys?prefix=${prefix}&from=1`)).json["changes"].length, 5);
      }
      for (let revision = 2; revision <= 7; revision++)
        for (const target of [
          `changes?prefix=m/&limit=1&before=${revision}`,
          `changes?author=${HIDDEN}-user&before=${revision}`,
          `changes/keys?from=${revision}&filter=deletions`,
          `changes/keys?from=1&cursor=${revision}-1`,
          `history/m/a?limit=1&before=${revision}`,
          `keys/m/?prefix&revision=${revision}`,
          `keys/m/?prefix&revision=${revision}&after=a`,
          `keys/m/?prefix&revision=${revision}&delimiter=a`,
        ])
          assert.equal((await get(target)).status, 200, target);
      assert.equal((await get("keys/m/a?revision=3")).json["value"], "one");
    });

    it("rejects a REST request that reaches beyond the permission", async () => {
      for (const target of [
        "changes?prefix=m0",
        "changes/keys?from=4&prefix=m.",
        "history/m0",
        "keys/m?prefix&revision=4",
      ])
        assert.equal((await get(target)).status, 403, target);
    });

    it("rejects the next page after the permission has been revoked", async () => {
      const { next } = await call("History/Changes", { ranges: [own], limit: 1 });
      await fixture.root("Auth/UserRevokeRole", { name: "alice", role: "alice0" });
      assert.equal(await failureOf(call("History/Changes", { ranges: [own], start: next })), DENIED);
      assert.equal((await get("changes?prefix=m/&before=6")).status, 403);
    });
  });
}
