/** Reads the past of a store that was never compacted through etcd's API, as users who were given their keys at different times. */

import assert from "node:assert/strict";
import { base64, type Call, type Headers, type Json } from "./api-clients.ts";
import { AuthFixture, clientNames, failureOf, type Span, spanOf } from "./auth-fixture.ts";
import { EventClient } from "./http/rest/watch/event-client.ts";

const COMPACTED = "11 etcdserver: mvcc: required revision has been compacted";
const [a, b, both]: Span[] = [
  ["a/", "b/"],
  ["b/", "c/"],
  ["a/", "c/"],
];

const textOf = (kv: Json | undefined) => kv && atob(kv["value"] ?? "");

for (const storage of ["memory", "rocksdb"])
  describe(`For a user who was given a/ at revision 3 and b/ at revision 5, with --storage ${storage}`, () => {
    const fixture = new AuthFixture();
    let alice: Headers;

    const put = (key: string, value: string) =>
      fixture.root("KV/Put", { key: base64(key), value: base64(value) });
    const rangeAt = (span: Span, revision: number) => ({ request_range: { ...spanOf(...span), revision } });

    before(async () => {
      await fixture.start({ storage });
      await put("a/key", "secret"); // Revision 2
      await put("a/key", "a3");
      await fixture.addUser("alice", [["READWRITE", ...a]]);
      await put("b/key", "secret");
      await put("b/key", "b5");
      await fixture.root("Auth/RoleGrantPermission", {
        name: "alice0",
        perm: { permType: "READ", ...spanOf(...b) },
      });
      await put("a/key", "a6");
      alice = await fixture.authenticate("alice");
    });
    after(() => fixture.end());

    for (const clientName of clientNames)
      describe(clientName, () => {
        const call = (rpc: string, request: Json, headers = alice) =>
          fixture.clients[clientName].invoke(rpc, request, headers);

        async function watchFrom(span: Span, start_revision: number, headers = alice): Promise<Call> {
          const create_request = { ...spanOf(...span), start_revision, prev_kv: true };
          const watch = fixture.clients[clientName].open("Watch/Watch", { create_request }, headers);
          const { created, canceled = false } = (await watch.responses.next()).value ?? {};
          assert.deepEqual([created, canceled], [true, false]);
          return watch;
        }

        /** Returns each event's previous and new value, up to revision 6. */
        async function changesOf(watch: Call): Promise<(string | undefined)[][]> {
          const events: Json[] = [];
          while (Number(events.at(-1)?.["kv"].mod_revision) !== 6)
            events.push(...(await watch.responses.next()).value!["events"]);
          watch.close();
          return events.map(({ prev_kv, kv }) => [textOf(prev_kv), textOf(kv)]);
        }

        it("reads each range as if it were compacted at its grant", async () => {
          for (const [span, grantRevision] of [
            [a, 3],
            [["a/key"], 3],
            [b, 5],
            [both, 5],
          ] as [Span, number][])
            for (let revision = 1; revision <= 6; revision++)
              for (const options of [{}, { serializable: true }, { count_only: true }]) {
                const request = { ...spanOf(...span), revision, ...options };
                const expected = revision < grantRevision ? COMPACTED : undefined;
                for (const failure of [
                  await failureOf(call("KV/Range", request)),
                  await failureOf(call("KV/Txn", { success: [{ request_range: request }] })),
                ])
                  assert.equal(failure, expected, JSON.stringify(request));
              }
          const { kvs } = await call("KV/Range", { ...spanOf(...both), revision: 5 });
          assert.deepEqual(kvs.map(textOf), ["a3", "b5"]);
        });

        it("rejects a transaction that writes only if the branch that it takes reads before the grant", async () => {
          // This deletes nothing, so the revisions stay as they are.
          const write = { request_delete_range: spanOf("a/missing") };
          const nested = { request_txn: { success: [rangeAt(a, 2)] } };
          const overwrite = { request_put: { key: base64("a/key"), value: base64("overwritten") } };
          for (const read of [rangeAt(a, 2), rangeAt(b, 4), nested])
            assert.equal(await failureOf(call("KV/Txn", { success: [overwrite, read] })), COMPACTED);
          for (const success of [[write, rangeAt(a, 3)], [rangeAt(a, 3)]]) {
            const { responses } = await call("KV/Txn", { success, failure: [rangeAt(a, 2)] });
            assert.equal(textOf(responses.at(-1).response_range.kvs[0]), "a3");
          }
          assert.equal(textOf((await call("KV/Range", spanOf("a/key")))["kvs"][0]), "a6");
        });

        it("cancels a watch from before the grant, and reports the grant's revision", async () => {
          for (const [span, start, grantRevision] of [
            [a, 1, 3],
            [a, 2, 3],
            [both, 4, 5],
          ] as [Span, number, number][]) {
            const watch = await watchFrom(span, start);
            const { canceled, compact_revision, events = [] } = (await watch.responses.next()).value!;
            watch.close();
            assert.deepEqual([canceled, Number(compact_revision), events], [true, grantRevision, []]);
          }
        });

        it("serves a watch from the grant, without the previous values of that revision", async () => {
          assert.deepEqual(await changesOf(await watchFrom(a, 3)), [
            [undefined, "a3"],
            ["a3", "a6"],
          ]);
          assert.deepEqual(await changesOf(await watchFrom(both, 5)), [
            [undefined, "b5"],
            ["a3", "a6"],
          ]);
        });

        it("still gives root all revisions", async () => {
          const { kvs } = await call("KV/Range", { ...spanOf(...a), revision: 2 }, fixture.rootHeaders);
          assert.deepEqual(kvs.map(textOf), ["secret"]);
          const [first] = await changesOf(await watchFrom(a, 3, fixture.rootHeaders));
          assert.deepEqual(first, ["secret", "a3"]);
        });
      });

    it("RangeStream rejects a revision before the grant", async () => {
      const streamAt = (revision: number) =>
        fixture.clients.gRPC.invoke("KV/RangeStream", { ...spanOf(...a), revision }, alice);
      assert.equal(await failureOf(streamAt(2)), COMPACTED);
      assert.deepEqual((await streamAt(3))["range_response"].kvs.map(textOf), ["a3"]);
    });

    it("a watch over REST starts no earlier than the grant", async () => {
      const port = Number(fixture.address.split(":").at(-1));
      const open = (query: string, headers = {}) =>
        EventClient.open(port, `/v1/watch/a/?prefix&previous&${query}`, {
          authorization: `Bearer ${alice["authorization"]}`,
          ...headers,
        });
      assert.deepEqual((await (await open("revision=2")).closed()).summary, ["compacted 3"]);
      const fromGrant = await (await open("revision=3")).received(3);
      fromGrant.close();
      assert.deepEqual(fromGrant.summary, ["ready 2", "put a/key", "put a/key"]);
      assert.doesNotMatch(fromGrant.text, /secret/);
    });

    // Mocha runs nested suites last, and this one changes the grant.
    describe("after the role is revoked and granted again", () => {
      it("reports the new grant to a watch, or a later compaction", async () => {
        const compactRevisionOf = async () => {
          const create_request = { ...spanOf(...a), start_revision: 3 };
          const watch = fixture.clients.gRPC.open("Watch/Watch", { create_request }, alice);
          await watch.responses.next();
          const { compact_revision } = (await watch.responses.next()).value!;
          watch.close();
          return Number(compact_revision);
        };
        await fixture.root("Auth/UserRevokeRole", { name: "alice", role: "alice0" });
        await fixture.root("Auth/UserGrantRole", { user: "alice", role: "alice0" });
        assert.equal(await compactRevisionOf(), 6);
        await put("a/key", "a7");
        await fixture.root("KV/Compact", { revision: 7 });
        assert.equal(await compactRevisionOf(), 7);
      });
    });
  });
