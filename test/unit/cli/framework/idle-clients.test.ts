import assert from "node:assert/strict";
import { mock } from "node:test";
import { destroyIdleClients, keepClient, takeClient } from "../../../../src/cli/framework/idle-clients.ts";
import type { MetaStoreClient } from "../../../../src/client/index.ts";

describe("idle clients of a batch", () => {
  let destroyed: string[];
  const clientNamed = (name: string) =>
    ({ destroy: () => destroyed.push(name) }) as unknown as MetaStoreClient;
  const optionsOf = (password: string, cert: string) => ({
    endpoints: "a:1",
    user: { name: "alice", password },
    tls: { cert: Buffer.from(cert) },
  });

  beforeEach(() => {
    destroyed = [];
    mock.timers.enable({ apis: ["setTimeout"] });
  });
  afterEach(() => {
    destroyIdleClients();
    mock.timers.reset();
  });

  it("are given out once, and only for the same password and certificate", () => {
    const client = clientNamed("a");
    keepClient(client, optionsOf("old", "old"));
    assert.equal(takeClient(optionsOf("new", "old")), undefined);
    assert.equal(takeClient(optionsOf("old", "new")), undefined);
    assert.equal(takeClient(optionsOf("old", "old")), client);
    assert.equal(takeClient(optionsOf("old", "old")), undefined);
  });

  it("are destroyed after a second, unless a line has taken them", () => {
    for (const note of ["unused", "taken"]) keepClient(clientNamed(note), { note });
    takeClient({ note: "taken" });
    mock.timers.tick(1_000);
    assert.deepEqual(destroyed, ["unused"]);
    assert.equal(takeClient({ note: "unused" }), undefined);
  });

  it("are limited to the latest four", () => {
    for (const note of "abcdef") keepClient(clientNamed(note), { note });
    assert.deepEqual(destroyed, ["a", "b"]);
  });
});
