import assert from "node:assert/strict";
import { authChange, memberItself } from "../../../../src/server/auth/index.ts";
import { NodeFixture } from "./node-fixture.ts";

describe("A member with --initial-admin", () => {
  let fixture: NodeFixture;
  beforeEach(() => {
    fixture = new NodeFixture();
  });
  afterEach(() => fixture.settle(fixture.member.close()));

  for (const [initialAdmin, names] of [
    ["admin", ["admin", "root"]],
    ["root", ["root"]],
  ] as const) {
    it(`has enabled authentication in a new cluster when its start completes, if the name is ${initialAdmin}`, async () => {
      await fixture.start({ settings: { initialAdmin } });
      const { users } = fixture.node.authorizer;
      assert.ok(users.isEnabled);
      assert.deepEqual(users.userNames(), names);
      for (const name of names)
        assert.deepEqual([users.user(name)?.roles, users.user(name)?.hasNoPassword], [["root"], true]);
    });
  }

  it("gives only root a password if one is set too", async () => {
    const rootPassword = { source: "", hash: async () => "the hash", matches: async () => true };
    await fixture.start({ settings: { initialAdmin: "admin", rootPassword } });
    const { users } = fixture.node.authorizer;
    assert.deepEqual(
      [users.user("root")?.passwordHash, users.user("admin")?.hasNoPassword],
      ["the hash", true],
    );
  });

  it("leaves authentication disabled after a restart, if an operator has disabled it", async () => {
    await fixture.start({ settings: { initialAdmin: "admin" } });
    const change = authChange("disable");
    await fixture.settle(fixture.node.proposer.propose({ kind: "auth", change }, memberItself));
    await fixture.restart({ settings: { initialAdmin: "admin" } });
    assert.equal(fixture.node.authorizer.users.isEnabled, false);
  });
});
