import assert from "node:assert/strict";
import type { Namespace } from "../../../../src/client/index.ts";
import { openClients, startFakeServer } from "../../client/fake-server.ts";
import { AuthFixture, type Grant } from "./auth-fixture.ts";

describe("Namespace.readableRanges", () => {
  const fixture = new AuthFixture();
  const open = openClients();
  const as = (name: string) => open({ endpoints: fixture.address, user: { name, password: name } });
  const rangesOf = async (keys: Namespace) =>
    (await keys.readableRanges()).map(({ key, rangeEnd }) => [key, rangeEnd]);

  before(async function () {
    this.timeout(300_000);
    await fixture.start();
    await fixture.addUser("alice", [
      ["READ", "x/m", "\0"],
      ["READ", "b/", "b0"],
      ["READWRITE", "a/", "b/c"],
      ["WRITE", "c/", "c0"],
      ["READ", "x/key"],
    ]);
    await fixture.addUser("writer", [["WRITE", "c/", "c0"]]);
  });
  after(() => fixture.end());

  it("returns the merged read permissions in ascending order", async () => {
    assert.deepEqual(await rangesOf(as("alice")), [
      ["a/", "b0"],
      ["x/key", "x/key\0"],
      ["x/m", "\0"],
    ]);
  });

  it("returns only the parts within a namespace, relative to it", async () => {
    assert.deepEqual(await rangesOf(as("alice").namespace("b/")), [["\0", "\0"]]);
    assert.deepEqual(await rangesOf(as("alice").namespace("x/")), [
      ["key", "key\0"],
      ["m", "\0"],
    ]);
  });

  it("returns nothing for a user that may only write", async () => {
    assert.deepEqual(await rangesOf(as("writer")), []);
  });

  it("returns all keys for root, and with etcd", async () => {
    assert.deepEqual(await rangesOf(as("root")), [["\0", "\0"]]);
    assert.deepEqual(await rangesOf(open({ endpoints: (await startFakeServer({})).endpoint })), [
      ["\0", "\0"],
    ]);
  });

  it("fails if a search for changes could not cover all ranges", async function () {
    this.timeout(300_000);
    await fixture.addUser(
      "many",
      Array.from({ length: 1_001 }, (_, index): Grant => ["READ", `k/${index}`]),
    );
    await assert.rejects(as("many").readableRanges(), /1001 separate key ranges.*give a prefix/);
  });
});
