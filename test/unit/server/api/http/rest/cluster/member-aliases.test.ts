import assert from "node:assert/strict";
import { EMPTY } from "../../../../../../../src/lib/bytes.ts";
import { RequestError } from "../../../../../../../src/lib/errors.ts";
import { ScriptedMembers } from "../../../../../../support/scripted-members.ts";
import { stub } from "../../../../../../support/test-node.ts";
import { HttpFixture } from "../../http-fixture.ts";

const json = { accept: "application/json" };

describe("Membership changes over plain HTTP", () => {
  let fixture: HttpFixture;
  let members: ScriptedMembers;
  beforeEach(async () => {
    fixture = await HttpFixture.start();
    members = new ScriptedMembers(fixture.node);
    members.list = [
      member(0x62b0a90d1dbf05en, "1"),
      member(0x9cdbedab9482b298n, "2"),
      member(0xf726241696771d39n, "n3"),
    ];
  });
  afterEach(() => fixture.stop());

  function member(id: bigint, name: string) {
    const peerUrls = [`http://10.0.0.${name.replace("n", "")}:2380`];
    return { id, name, peerUrls, clientUrls: [], isLearner: false };
  }

  const post = (path: string, body: string, headers: Record<string, string> = {}) =>
    fixture.call("POST", path, { body, headers });

  describe("POST /N (add member number N)", () => {
    it("adds a member with the peer URLs in the body, as curl -d sends them", async () => {
      const form = { "content-type": "application/x-www-form-urlencoded" };
      const added = await post("/4", "http://10.0.0.4:2380", form);
      assert.deepEqual([added.status, added.text, added.headers["x-metastore-member"]], [204, "", "4d"]);
      assert.equal((await post("/5?learner", "http://10.0.0.5:1,http://10.0.1.5:1\n")).status, 204);
      assert.deepEqual(members.changes, [
        ["add", ["http://10.0.0.4:2380"], false],
        ["add", ["http://10.0.0.5:1", "http://10.0.1.5:1"], true],
      ]);
    });

    it("returns the command that starts the member if the client accepts JSON", async () => {
      members.list[2] = member(0xf726241696771d39n, "3");
      const added = await post("/4", "http://10.0.0.4:2380", json);
      assert.equal(added.status, 201);
      assert.deepEqual(JSON.parse(added.text), {
        id: "4d",
        name: "4",
        peerUrls: ["http://10.0.0.4:2380"],
        isLearner: false,
        command:
          "metastore serve --id 4 --cluster http://10.0.0.1:2380,http://10.0.0.2:2380,http://10.0.0.3:2380," +
          "http://10.0.0.4:2380 --join --listen-client-urls http://10.0.0.4:2379",
      });
    });

    it("rejects a member number that is in use, invalid URLs, unknown options and an oversized body", async () => {
      assert.equal((await post("/2", "http://10.0.0.4:2380")).status, 409);
      for (const body of ["", "10.0.0.4:2380", "http://10.0.0.4:2380/x", "http://a:1,,http://b:1"]) {
        assert.equal((await post("/4", body)).status, 400, body);
      }
      assert.equal((await post("/4?voter", "http://h:4")).status, 400);
      assert.equal((await post("/4", `http://${"h".repeat(5_000)}:4`)).status, 413);
      assert.deepEqual(members.changes, []);
    });

    it("responds with 405 if N is not a plain decimal number from 1 to 65535", async () => {
      for (const path of ["/0", "/04", "/65536", "/-1", "/a", "/4/", "/v1/keys/4", "/"]) {
        const response = await post(path, "http://h:4");
        assert.deepEqual([response.status, response.headers.allow], [405, "GET, HEAD, PUT, DELETE"], path);
      }
      assert.deepEqual(members.changes, []);
    });

    it("rejects requests from web pages whose origin is not allowed by --cors (CVE-2018-1098)", async () => {
      const page = { origin: "http://evil.example" };
      assert.equal((await post("/4", "http://h:4", page)).status, 403);
      assert.equal((await post("/4", "http://h:4", { origin: "null" })).status, 403);
      assert.deepEqual(members.changes, []);
      await fixture.stop();
      fixture = await HttpFixture.start({ corsOrigins: ["http://admin.example"] });
      members = new ScriptedMembers(fixture.node);
      assert.equal((await post("/4", "http://h:4", page)).status, 403);
      assert.equal((await post("/4", "http://h:4", { origin: "http://admin.example" })).status, 204);
    });
  });

  describe("DELETE /N (remove member N)", () => {
    it("finds the member by its number, its hexadecimal id or its decimal id", async () => {
      const paths = ["/2", "/62B0A90D1DBF05E", `/${0xf726241696771d39n}`];
      for (const path of paths) {
        const removed = await fixture.call("DELETE", path);
        assert.deepEqual([removed.status, removed.text], [204, ""], path);
      }
      assert.deepEqual(members.changes, [
        ["remove", 0x9cdbedab9482b298n],
        ["remove", 0x62b0a90d1dbf05en],
        ["remove", 0xf726241696771d39n],
      ]);
      assert.ok(fixture.node.barriers >= 3, "the check for a key of that name must be linearizable");
    });

    it("keeps member N if a key named N also exists: the first request deletes the key, and a retry gets 409", async () => {
      await fixture.call("PUT", "/2", { body: "v" });
      assert.equal((await fixture.call("DELETE", "/2")).status, 204);
      assert.equal((await fixture.call("GET", "/2")).status, 404);
      // Repeat the DELETE, as a client would after a lost response.
      const again = await fixture.call("DELETE", "/2");
      assert.equal(again.status, 409);
      assert.match(
        again.text,
        /^2 is ambiguous: .* deleted at revision 3\nuse DELETE \/v1\/keys\/2 for the key/,
      );
      assert.equal((await fixture.call("DELETE", "/v1/keys/2")).status, 404);
      assert.deepEqual(members.changes, []);
      // Once compaction has removed the key from the history, the name refers only to the member.
      fixture.node.kv.put({
        key: EMPTY.concat("other") as typeof EMPTY,
        value: EMPTY,
        lease: 0n,
        prevKv: false,
        ignoreValue: false,
        ignoreLease: false,
      });
      fixture.node.kv.compact(4);
      assert.equal((await fixture.call("DELETE", "/2")).status, 204);
      assert.equal(members.changes.length, 1);
    });

    it("removes no member unless the request is a plain DELETE of a member's exact number or id, without If-Match or similar options", async () => {
      for (const [path, headers] of [
        ["/2", { "if-match": "*" }],
        ["/2", { "if-none-match": '"7"' }],
        ["/v1/keys/2", {}],
        ["/3", {}],
        ["/n3", {}],
        ["/02", {}],
        ["/%32", {}],
      ] as [string, Record<string, string>][]) {
        const response = await fixture.call("DELETE", path, { headers });
        assert.ok([404, 412].includes(response.status), `${path}: ${response.status}`);
      }
      assert.equal((await fixture.call("DELETE", "/2?prefix")).status, 200);
      assert.deepEqual(members.changes, []);
    });

    it("responds with 409 if the path matches two members", async () => {
      members.list.push(member(0x2n, "n9"));
      const response = await fixture.call("DELETE", "/2", { headers: json });
      assert.equal(response.status, 409);
      assert.match(
        JSON.parse(response.text).error.message,
        /2 is ambiguous: it matches 2 members \(9cdbedab9482b298, 2\)/,
      );
      assert.deepEqual(members.changes, []);
    });

    it("responds with 404 and the member's id if that member has never started", async () => {
      await post("/4", "http://10.0.0.4:2380");
      const response = await fixture.call("DELETE", "/4");
      assert.equal(response.status, 404);
      assert.match(response.text, /no key or member named 4 exists\n.*4d \(http:\/\/10\.0\.0\.4:2380\)/);
      assert.equal((await fixture.call("DELETE", "/4d")).status, 204);
    });
  });

  it("map rejected changes to an HTTP status and include the error message", async () => {
    const expected = [
      ["memberNotEnoughStarted", 409],
      ["peerUrlExists", 409],
      ["learnerTooMany", 409],
      ["memberNotFound", 404],
      ["unhealthy", 503],
    ] as const;
    for (const [code, status] of expected) {
      members.error = new RequestError(code);
      for (const response of [await post("/4", "http://h:4"), await fixture.call("DELETE", "/2")]) {
        assert.equal(response.status, status, code);
        assert.equal(response.text.split("\n")[0], members.error.message);
      }
    }
    members.error = undefined;
    stub(fixture.node, { isLearner: true });
    assert.equal((await post("/4", "http://h:4")).status, 400);
    assert.equal((await fixture.call("DELETE", "/2")).status, 400);
  });
});
