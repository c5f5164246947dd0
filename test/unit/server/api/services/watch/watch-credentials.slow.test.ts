import assert from "node:assert/strict";
import { connect } from "../../../../../../src/client/index.ts";
import { base64, type Call } from "../../api-clients.ts";
import { AuthFixture, failureOf, spanOf } from "../../auth-fixture.ts";

const REOPEN = /^14 .* authenticate and open a new stream$/;

describe("A watch stream whose credentials become outdated", () => {
  const fixture = new AuthFixture();
  const calls: Call[] = [];
  const put = async (key: string, value = ""): Promise<string> =>
    (await fixture.root("KV/Put", { key: base64(key), value: base64(value) }))["header"].revision;
  const disable = (): Promise<unknown> => fixture.root("Auth/AuthDisable");

  async function watch(headers = {}) {
    const call = fixture.clients.gRPC.open("Watch/Watch", { create_request: spanOf("k") }, headers);
    calls.push(call);
    return { call, created: (await call.responses.next()).value };
  }

  before(async function () {
    this.timeout(60_000);
    await fixture.start();
    await fixture.addUser("app", [["READ", "k"]]);
  });
  after(async () => {
    for (const call of calls) call.close();
    await fixture.end();
  });

  it("reports its progress and ends with UNAVAILABLE when authentication is enabled", async () => {
    await disable();
    const { call } = await watch();
    const revision = await put("elsewhere");
    await fixture.enable();
    assert.equal((await call.responses.next()).value?.["header"].revision, revision);
    assert.match((await failureOf(call.responses.next())) ?? "", REOPEN);
  });

  it("is not ended if its credentials were never valid, so that the client does not reconnect forever", async () => {
    for (const headers of [{}, { authorization: "wrong" }]) {
      const { call, created } = await watch(headers);
      assert.match(created?.["cancel_reason"], /user name is empty|invalid auth token/);
      call.send({ create_request: spanOf("k") });
      assert.equal((await call.responses.next()).value?.["cancel_reason"], created?.["cancel_reason"]);
    }
  });

  it("fails only the Node client's watcher that has lost its permission, and resumes the other", async () => {
    await fixture.addUser("two", [
      ["READ", "kept"],
      ["READ", "lost"],
    ]);
    const client = connect({ endpoints: fixture.address, user: { name: "two", password: "two" } });
    try {
      const startRevision = Number(await put("kept"));
      await put("lost");
      const kept = client.watch("kept", { startRevision })[Symbol.asyncIterator]();
      const lost = client.watch("lost", { startRevision })[Symbol.asyncIterator]();
      await Promise.all([kept.next(), lost.next()]);
      const denial = assert.rejects(lost.next(), /permission denied/);
      await fixture.root("Auth/UserRevokeRole", { name: "two", role: "two1" });
      await denial;
      await put("kept", "after");
      assert.equal(String((await kept.next()).value?.kv.value), "after");
    } finally {
      client.destroy();
    }
  });

  it("is resumed without a gap by the Node client after authentication is enabled or the password is set", async () => {
    await disable();
    const client = connect({ endpoints: fixture.address, user: { name: "app", password: "app" } });
    try {
      const watcher = client.watch("k", { startRevision: Number(await put("k", "0")) });
      const events = watcher[Symbol.asyncIterator]();
      const nextValue = async (): Promise<string> => String((await events.next()).value?.kv.value);
      assert.equal(await nextValue(), "0");
      for (const change of [
        () => fixture.enable(),
        () => fixture.root("Auth/UserChangePassword", { name: "app", password: "app" }),
        () => disable().then(() => fixture.enable()),
      ]) {
        const interruption = new Promise((resolve) => watcher.once("disconnected", resolve));
        await change();
        await put("k", "before");
        await interruption;
        await put("k", "after");
        assert.deepEqual([await nextValue(), await nextValue()], ["before", "after"]);
      }
    } finally {
      client.destroy();
    }
  });
});
