import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import * as fc from "fast-check";
import { alarmType } from "../../../../../../src/codec/index.ts";
import { fromBytes } from "../../../../../../src/lib/bytes.ts";
import { RequestError, StorageFailure } from "../../../../../../src/lib/errors.ts";
import { limits } from "../../../../../../src/lib/limits.ts";
import { failNextProposal, failReads, stub } from "../../../../../support/test-node.ts";
import { HttpFixture } from "../http-fixture.ts";

describe("The key aliases on --port", () => {
  let fixture: HttpFixture;
  beforeEach(async () => {
    fixture = await HttpFixture.start({ requestBytesMax: 100_000 });
  });
  afterEach(() => fixture.stop());

  const put = (path: string, body: string | Buffer, headers: Record<string, string> = {}) =>
    fixture.call("PUT", path, { body, headers });

  describe("PUT, GET and DELETE", () => {
    it("store, return and delete a value, with revision headers", async () => {
      const stored = await put("/my-key", "value");
      assert.equal(stored.status, 204);
      assert.equal(stored.headers["x-metastore-revision"], "2");
      assert.equal(stored.headers.etag, '"2"');
      const read = await fixture.call("GET", "/my-key");
      assert.equal(read.status, 200);
      assert.equal(read.text, "value");
      assert.equal(read.headers["content-type"], "application/octet-stream");
      assert.equal(read.headers["x-content-type-options"], "nosniff");
      assert.equal(read.headers["x-metastore-revision"], "2");
      assert.equal(read.headers["x-metastore-create-revision"], "2");
      assert.equal(read.headers["x-metastore-mod-revision"], "2");
      assert.equal(read.headers["x-metastore-version"], "1");
      assert.equal(read.headers.etag, '"2"');
      const removed = await fixture.call("DELETE", "/my-key");
      assert.equal(removed.status, 204);
      assert.equal(removed.headers["x-metastore-revision"], "3");
      assert.equal((await fixture.call("GET", "/my-key")).status, 404);
    });

    it("store a form-encoded body, as curl -d sends it, without decoding it", async () => {
      await put("/k", "a=1&b=%20", { "content-type": "application/x-www-form-urlencoded" });
      assert.equal((await fixture.call("GET", "/k")).text, "a=1&b=%20");
    });

    it("store JSON, chunked and empty bodies unchanged", async () => {
      await put("/json", '{ "a" : 1 }', { "content-type": "application/json" });
      assert.equal((await fixture.call("GET", "/json")).text, '{ "a" : 1 }');
      await put("/chunked", "abc", { "transfer-encoding": "chunked" });
      assert.equal((await fixture.call("GET", "/chunked")).text, "abc");
      await put("/empty", "");
      const empty = await fixture.call("GET", "/empty");
      assert.deepEqual([empty.status, empty.body.length], [200, 0]);
    });

    it("preserve arbitrary bytes in keys and values", async () => {
      await fc.assert(
        fc.property(
          fc.uint8Array({ minLength: 1, maxLength: 40 }),
          fc.uint8Array({ maxLength: 200 }),
          async (key, value) => {
            const path = `/v1/keys/${[...key].map((byte) => `%${byte.toString(16).padStart(2, "0")}`).join("")}`;
            assert.equal((await put(path, Buffer.from(value))).status, 204);
            const record = fixture.node.kv.stats();
            assert.ok(record.liveKeys > 0);
            assert.deepEqual((await fixture.call("GET", path)).body, Buffer.from(value));
            const request = fixture.node.commands.at(-1);
            assert.equal(request?.kind === "put" && request.request.key, fromBytes(key));
          },
        ),
        { numRuns: 40 },
      );
    });

    it("do not normalize slashes, dots or plus signs in keys", async () => {
      for (const path of ["/a/b/c", "/a//b", "/a/../b", "/a%2Fb%3Fc", "/a+b", "/a.b;c=d,e"]) {
        assert.equal((await put(path, path)).status, 204);
      }
      assert.equal((await fixture.call("GET", "/a/b/c")).text, "/a/b/c");
      assert.equal((await fixture.call("GET", "/a/../b")).text, "/a/../b");
      const keys = fixture.node.commands.map((command) => command.kind === "put" && command.request.key);
      assert.deepEqual(keys, ["a/b/c", "a//b", "a/../b", "a/b?c", "a+b", "a.b;c=d,e"]);
    });

    it("reach keys that are named like an endpoint through /v1/keys/ or percent-encoding", async () => {
      for (const name of ["health", "version", "metrics", "v3/kv", "v1/keys/x", "readyz"]) {
        assert.equal((await put(`/v1/keys/${name}`, name)).status, 204);
        assert.equal((await fixture.call("GET", `/v1/keys/${name}`)).text, name);
      }
      assert.equal((await fixture.call("GET", "/%68ealth")).text, "health");
    });

    it("address the same key with and without the /v1/keys/ prefix", async () => {
      await put("/x/y", "1");
      assert.equal((await fixture.call("GET", "/v1/keys/x/y")).text, "1");
    });

    it("treat HEAD like GET without a body", async () => {
      await put("/k", "value");
      const head = await fixture.call("HEAD", "/k");
      assert.equal(head.status, 200);
      assert.equal(head.headers["content-length"], "5");
      assert.equal(head.body.length, 0);
      assert.equal((await fixture.call("HEAD", "/none")).status, 404);
    });

    it("respond with 404 and name the key if it does not exist", async () => {
      for (const method of ["GET", "DELETE"]) {
        const response = await fixture.call(method, "/no%20key");
        assert.equal(response.status, 404);
        assert.match(response.text, /key "no key" does not exist at revision 1\n/);
        assert.equal(response.headers["x-metastore-revision"], "1");
      }
    });

    it("respond with 400 and a usage hint if the path has no key", async () => {
      for (const [method, path] of [
        ["GET", "/"],
        ["PUT", "/"],
        ["DELETE", "/v1/keys/"],
      ] as const) {
        const response = await fixture.call(method, path, method === "PUT" ? { body: "v" } : {});
        assert.equal(response.status, 400);
        assert.match(response.text, /PUT \/v1\/keys\/KEY stores/);
      }
    });

    it("reject invalid percent-encoding with 400", async () => {
      const response = await put("/a%zz", "v");
      assert.equal(response.status, 400);
      assert.match(response.text, /%25/);
    });

    it("reject other methods with 405 and an Allow header", async () => {
      const response = await fixture.call("POST", "/k", { body: "v" });
      assert.equal(response.status, 405);
      assert.equal(response.headers.allow, "GET, HEAD, PUT, DELETE");
    });
  });

  describe("reads", () => {
    it("are linearizable unless serializable=true is set", async () => {
      await put("/k", "v");
      await fixture.call("GET", "/k");
      assert.equal(fixture.node.barriers, 1);
      await fixture.call("GET", "/k?serializable=true");
      assert.equal(fixture.node.barriers, 1);
    });

    it("return the value at an earlier revision, and reject compacted and future revisions", async () => {
      await put("/k", "one");
      await put("/k", "two");
      assert.equal((await fixture.call("GET", "/k?revision=2")).text, "one");
      assert.match(
        (await fixture.call("GET", "/k?revision=1")).text,
        /key "k" does not exist at revision 1\n/,
      );
      const future = await fixture.call("GET", "/k?revision=99");
      assert.equal(future.status, 400);
      assert.match(future.text, /future revision/);
      fixture.node.kv.compact(3);
      const compacted = await fixture.call("GET", "/k?revision=2");
      assert.equal(compacted.status, 400);
      assert.match(compacted.text, /required revision has been compacted\n.*omit \?revision/);
    });

    it("reject a revision that is not a positive integer", async () => {
      for (const revision of ["-1", "0", "x", "1e3", "", "99999999999999999999"]) {
        assert.equal((await fixture.call("GET", `/k?revision=${revision}`)).status, 400, revision);
      }
    });

    it("show the lease of a key in hexadecimal", async () => {
      await fixture.node.leases.grant(0xabcn, 60);
      fixture.node.kv.put({
        key: fromBytes(Buffer.from("k")),
        value: fromBytes(Buffer.from("v")),
        lease: 0xabcn,
        prevKv: false,
        ignoreValue: false,
        ignoreLease: false,
      });
      assert.equal((await fixture.call("GET", "/k")).headers["x-metastore-lease"], "abc");
    });

    it("respond with 304 if If-None-Match matches the current value", async () => {
      await put("/k", "v");
      for (const tag of ['"2"', "*", '"1", W/"2"']) {
        const response = await fixture.call("GET", "/k", { headers: { "if-none-match": tag } });
        assert.equal(response.status, 304, tag);
        assert.equal(response.body.length, 0);
      }
      const stale = await fixture.call("GET", "/k", { headers: { "if-none-match": '"1"' } });
      assert.equal(stale.status, 200);
    });
  });

  describe("listings", () => {
    beforeEach(async () => {
      await put("/dir/a", "1");
      await put("/dir/b", "2");
      await put("/dir/%ff", Buffer.from([0xfe]));
      await put("/other", "3");
    });

    const keysOf = (text: string): unknown[] =>
      text
        .split("\n")
        .filter((line) => line !== "")
        .map((line) => {
          const record = JSON.parse(line) as Record<string, unknown>;
          return record["key"] ?? record["keyB64"];
        });

    it("have one JSON record per line, with base64 for bytes that are not UTF-8", async () => {
      const response = await fixture.call("GET", "/dir/?prefix");
      assert.equal(response.status, 200);
      assert.equal(response.headers["content-type"], "application/x-ndjson; charset=utf-8");
      assert.deepEqual(response.text.split("\n").slice(0, 3), [
        '{"type":"put","key":"dir/a","value":"1","createRevision":2,"modRevision":2,"version":1,"lease":"0"}',
        '{"type":"put","key":"dir/b","value":"2","createRevision":3,"modRevision":3,"version":1,"lease":"0"}',
        '{"type":"put","keyB64":"ZGlyL/8=","valueB64":"/g==","createRevision":4,"modRevision":4,"version":1,"lease":"0"}',
      ]);
      assert.equal(response.headers["x-metastore-count"], "3");
      assert.equal(response.headers["x-metastore-more"], "false");
      assert.equal(response.headers["x-metastore-revision"], "5");
    });

    it("are a single JSON object if the client accepts JSON", async () => {
      const response = await fixture.call("GET", "/dir/?prefix&keysOnly&limit=2", {
        headers: { accept: "application/json" },
      });
      assert.equal(response.headers["content-type"], "application/json");
      const { revision, count, more, kvs } = JSON.parse(response.text) as {
        revision: number;
        count: number;
        more: boolean;
        kvs: Record<string, unknown>[];
      };
      assert.deepEqual([revision, count, more, kvs.length], [5, 3, true, 2]);
      assert.deepEqual(Object.keys(kvs[0]!), [
        "type",
        "key",
        "createRevision",
        "modRevision",
        "version",
        "lease",
      ]);
    });

    it("contain all keys for the empty prefix", async () => {
      assert.deepEqual(keysOf((await fixture.call("GET", "/?prefix")).text), [
        "dir/a",
        "dir/b",
        "ZGlyL/8=",
        "other",
      ]);
    });

    it("can be paginated with ?limit and ?after", async () => {
      const seen: unknown[] = [];
      let after = "";
      for (;;) {
        const page = await fixture.call("GET", `/?prefix&limit=1${after}`);
        seen.push(...keysOf(page.text));
        if (page.headers["x-metastore-more"] === "false") break;
        const last = JSON.parse(page.text) as { key?: string; keyB64?: string };
        const bytes = last.key === undefined ? Buffer.from(last.keyB64!, "base64") : Buffer.from(last.key);
        after = `&after=${[...bytes].map((byte) => `%${byte.toString(16).padStart(2, "0")}`).join("")}`;
      }
      assert.deepEqual(seen, ["dir/a", "dir/b", "ZGlyL/8=", "other"]);
    });

    it("contain all keys with the prefix if ?after sorts before them, and none if ?after sorts after them", async () => {
      assert.equal(keysOf((await fixture.call("GET", "/dir/?prefix&after=a")).text).length, 3);
      assert.equal(keysOf((await fixture.call("GET", "/dir/?prefix&after=z")).text).length, 0);
    });

    it("never contain more than httpListKeysMax keys", async () => {
      for (let i = 0; i < limits.httpListKeysMax + 5; i++) {
        fixture.node.kv.put({
          key: fromBytes(Buffer.from(`many/${i}`)),
          value: fromBytes(Buffer.from("v")),
          lease: 0n,
          prevKv: false,
          ignoreValue: false,
          ignoreLease: false,
        });
      }
      for (const limit of ["", "&limit=5000"]) {
        const response = await fixture.call("GET", `/many/?prefix${limit}`);
        assert.equal(keysOf(response.text).length, limits.httpListKeysMax);
        assert.equal(response.headers["x-metastore-more"], "true");
      }
    });

    it("can be read at an earlier revision", async () => {
      assert.deepEqual(keysOf((await fixture.call("GET", "/?prefix&revision=3")).text), ["dir/a", "dir/b"]);
    });

    it("reject options that are unknown, not applicable or malformed", async () => {
      for (const query of [
        "prefx",
        "keysOnly",
        "limit=3",
        "prefix&limit=0",
        "prefix=maybe",
        "prefix&after=%zz",
      ]) {
        assert.equal((await fixture.call("GET", `/dir/?${query}`)).status, 400, query);
      }
      assert.equal((await put("/k?tll=3", "v")).status, 400);
      assert.equal((await fixture.call("DELETE", "/?prefix")).status, 400);
      assert.equal(fixture.node.kv.stats().liveKeys, 4);
    });
  });

  describe("conditional writes", () => {
    it("create a key but never overwrite it with If-None-Match: *", async () => {
      assert.equal((await put("/k", "1", { "if-none-match": "*" })).status, 204);
      const second = await put("/k", "2", { "if-none-match": "*" });
      assert.equal(second.status, 412);
      assert.equal((await fixture.call("GET", "/k")).text, "1");
    });

    it("replace a value only if If-Match has its ETag", async () => {
      const { headers } = await put("/k", "1");
      const tag = headers.etag!;
      const replaced = await put("/k", "2", { "if-match": tag });
      assert.equal(replaced.status, 204);
      assert.equal(replaced.headers["x-metastore-revision"], "3");
      assert.equal((await put("/k", "3", { "if-match": tag })).status, 412);
      assert.equal((await put("/k", "3", { "if-match": replaced.headers.etag! })).status, 204);
    });

    it("require the key to exist with If-Match: *", async () => {
      assert.equal((await put("/k", "1", { "if-match": "*" })).status, 412);
      await put("/k", "1");
      assert.equal((await put("/k", "2", { "if-match": "*" })).status, 204);
    });

    it("delete a key only if If-Match has its ETag", async () => {
      const { headers } = await put("/k", "1");
      const wrong = await fixture.call("DELETE", "/k", { headers: { "if-match": '"99"' } });
      assert.equal(wrong.status, 412);
      const right = await fixture.call("DELETE", "/k", { headers: { "if-match": headers.etag! } });
      assert.equal(right.status, 204);
      const gone = await fixture.call("DELETE", "/k", { headers: { "if-match": "*" } });
      assert.equal(gone.status, 412);
    });

    it("let exactly one of many concurrent creations succeed", async () => {
      const responses = await Promise.all(
        Array.from({ length: 20 }, (_, i) => put("/lock", String(i), { "if-none-match": "*" })),
      );
      assert.equal(responses.filter(({ status }) => status === 204).length, 1);
      assert.equal(responses.filter(({ status }) => status === 412).length, 19);
    });

    it("reject a malformed If-Match header with 400 and a weak or non-numeric ETag with 412, without proposing a write", async () => {
      assert.equal((await put("/k", "1", { "if-match": "2" })).status, 400);
      assert.equal((await put("/k", "1", { "if-match": '"1", "2"' })).status, 400);
      assert.equal((await put("/k", "1", { "if-match": 'W/"2"' })).status, 412);
      assert.equal((await put("/k", "1", { "if-match": '"abc"' })).status, 412);
      assert.equal(fixture.node.commands.length, 0);
    });
  });

  describe("errors", () => {
    it("are plain text, or JSON if the client accepts JSON", async () => {
      const text = await fixture.call("GET", "/none");
      assert.equal(text.headers["content-type"], "text/plain; charset=utf-8");
      const json = await fixture.call("GET", "/none", { headers: { accept: "application/json" } });
      assert.equal(json.headers["content-type"], "application/json");
      const { error } = JSON.parse(json.text) as { error: { code: string; message: string; hint: string } };
      assert.equal(error.code, "NOT_FOUND");
      assert.match(error.message, /key "none" does not exist/);
      assert.match(error.hint, /list the existing keys/);
    });

    it("are 503 with Retry-After if the member is temporarily unavailable", async () => {
      for (const code of ["timeout", "tooManyRequests", "stopped", "noLeader"] as const) {
        failNextProposal(fixture.node, new RequestError(code));
        const response = await put("/k", "v");
        assert.equal(response.status, 503, code);
        assert.equal(response.headers["retry-after"], "1");
      }
      failReads(fixture.node, new RequestError("timeout"));
      assert.equal((await fixture.call("GET", "/k")).status, 503);
    });

    it("warn that a timed-out write may have been applied", async () => {
      failNextProposal(fixture.node, new RequestError("timeout"));
      assert.match((await put("/k", "v")).text, /may or may not have been applied/);
    });

    it("are 429 with a hint to compact if a write exceeds the quota, which also raises the NOSPACE alarm", async () => {
      stub(fixture.node, { quotaBytes: 10 });
      const response = await put("/k", "a value that does not fit");
      assert.equal(response.status, 429);
      assert.match(response.text, /database space exceeded\n.*compact/);
      assert.equal(fixture.node.state.alarms.list()[0]?.alarm, alarmType.noSpace);
    });

    it("are 413 for a request that is too large and 503 for a storage failure", async () => {
      failNextProposal(fixture.node, new RequestError("requestTooLarge"));
      assert.equal((await put("/k", "v")).status, 413);
      failNextProposal(fixture.node, new StorageFailure("sync failed", "replace the disk"));
      assert.equal((await put("/k", "v")).status, 503);
    });

    it("are 500 without details if a system call has failed, and are logged", async () => {
      failNextProposal(fixture.node, Object.assign(new Error("secret detail"), { code: "EIO" }));
      const response = await put("/k", "v");
      assert.equal(response.status, 500);
      assert.ok(!response.text.includes("secret"));
      assert.ok(fixture.lines.some(({ level }) => level === "error"));
    });
  });

  describe("size limits", () => {
    // The key "k" counts as one byte.
    const bytesMax = 100_000 - limits.httpWriteOverheadBytes - 1;

    it("accept a body of exactly the limit and reject one byte more", async () => {
      const value = randomBytes(bytesMax);
      assert.equal((await put("/k", value)).status, 204);
      assert.deepEqual((await fixture.call("GET", "/k")).body, value);
      const response = await put("/k", Buffer.alloc(bytesMax + 1));
      assert.equal(response.status, 413);
      assert.match(response.text, new RegExp(`larger than the limit of ${bytesMax} bytes`));
      assert.equal(response.headers.connection, "close");
    });

    it("count the key twice toward the request size if the write has a conditional header such as If-None-Match", async () => {
      const ifNew = { "if-none-match": "*" };
      assert.equal((await put("/k", Buffer.alloc(bytesMax), ifNew)).status, 413);
      assert.equal((await put("/k", Buffer.alloc(bytesMax - 1), ifNew)).status, 204);
      assert.equal((await put(`/${"k".repeat(1_001)}`, Buffer.alloc(bytesMax - 999))).status, 413);
      assert.equal((await put(`/${"k".repeat(1_001)}`, Buffer.alloc(bytesMax - 1_000))).status, 204);
    });

    it("reject a conditional write with 413 if its key alone makes the request too large", async () => {
      const response = await put(`/${"k".repeat(60_000)}`, "v", { "if-match": '"1"' });
      assert.equal(response.status, 413);
      assert.match(response.text, /request is too large/);
    });

    it("reject a chunked body that exceeds the limit, without proposing a write", async () => {
      const response = await put("/k", Buffer.alloc(150_000), { "transfer-encoding": "chunked" });
      assert.equal(response.status, 413);
      assert.equal(fixture.node.commands.length, 0);
    });
  });
});
