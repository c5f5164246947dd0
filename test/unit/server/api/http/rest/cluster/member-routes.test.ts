import assert from "node:assert/strict";
import { RequestError } from "../../../../../../../src/lib/errors.ts";
import { ScriptedMembers } from "../../../../../../support/scripted-members.ts";
import { failReads } from "../../../../../../support/test-node.ts";
import { HttpFixture } from "../../http-fixture.ts";

describe("The routes under /v1/members", () => {
  let fixture: HttpFixture;
  let members: ScriptedMembers;
  beforeEach(async () => {
    fixture = await HttpFixture.start({ surface: "client" });
    members = new ScriptedMembers(fixture.node);
  });
  afterEach(() => fixture.stop());

  async function call(method: string, path: string, body?: object) {
    const { status, text } = await fixture.call(method, `/v1/members${path}`, {
      body: JSON.stringify(body) ?? "",
    });
    return { status, json: text === "" ? undefined : JSON.parse(text) };
  }

  it("lists the members by id, and needs a leader unless the request is serializable", async () => {
    const { json } = await call("GET", "");
    assert.deepEqual(
      json.members.map(({ id }: { id: string }) => id),
      ["2", "9", "fedcba9876543210"],
    );
    assert.deepEqual(json.members[0], { ...members.list[2], id: "2" });
    failReads(fixture.node, new RequestError("noLeader"));
    assert.equal((await call("GET", "")).json.code, "no-leader");
    assert.deepEqual(await call("GET", "?serializable"), { status: 200, json });
  });

  it("adds, promotes and removes a member", async () => {
    const learner = { peerUrls: ["http://h:4"], isLearner: true };
    assert.deepEqual(await call("POST", "", learner), {
      status: 201,
      json: { id: "4d", name: "", ...learner },
    });
    assert.equal((await call("POST", "/4D/promote")).status, 204);
    assert.equal((await call("DELETE", "/fedcba9876543210")).status, 204);
    assert.deepEqual(members.changes, [
      ["add", ["http://h:4"], true],
      ["promote", 0x4dn],
      ["remove", 0xfedc_ba98_7654_3210n],
    ]);
  });

  it("returns the start command for an unused member number, and 409 for a used one", async () => {
    members.list = members.list.slice(0, 1).map((member) => ({ ...member, name: "1" }));
    const used = await call("POST", "", { peerUrls: ["http://h:4"], number: 1 });
    assert.deepEqual([used.status, used.json.code, members.changes], [409, "member-exists", []]);
    const { json } = await call("POST", "", { peerUrls: ["http://h:4"], number: 2 });
    assert.match(json.command, /^metastore serve --id 2 --cluster http:\S+,http:\/\/h:4 --join/);
  });

  it("rejects invalid requests without changing the membership", async () => {
    const peerUrls = ["http://h:4"];
    for (const body of [
      {},
      { peerUrls: [] },
      { peerUrls: ["h:4"] },
      { peerUrls, learner: true },
      { peerUrls, number: 0 },
    ])
      assert.equal((await call("POST", "", body)).status, 400, JSON.stringify(body));
    for (const id of ["m2", "-2", "10000000000000002"])
      assert.equal((await call("DELETE", `/${id}`)).status, 400, id);
    assert.deepEqual(members.changes, []);
  });

  it("reports why a change failed, and whether it may have been applied", async () => {
    for (const [error, ...expected] of [
      ["memberNotFound", 404, "member-not-found", undefined],
      ["memberNotLearner", 409, "member-not-learner", undefined],
      ["learnerNotReady", 409, "learner-not-ready", undefined],
      ["timeout", 503, "timeout", "unknown"],
    ] as const) {
      members.error = new RequestError(error);
      const { status, json } = await call("POST", "/2/promote");
      assert.deepEqual([status, json.code, json.outcome], expected);
    }
  });
});
