import assert from "node:assert/strict";
import { openClients } from "../../unit/client/fake-server.ts";
import { FakeEtcd } from "../../unit/client/watch/fake-etcd.ts";
import { cleanUp, metastore } from "../support/cli-process.ts";

describe("watch --until-rev on an etcd that drops progress requests", function () {
  this.timeout(120_000);
  // This also stops the fake server after each test.
  openClients();
  after(cleanUp);

  it("says why it cannot know that it has reached the revision, instead of waiting", async () => {
    const etcd = new FakeEtcd({ version: "3.5.12", progress: "dropped" });
    etcd.mayReadAllKeys = false;
    const from = etcd.write(...Array.from({ length: 10_000 }, (_, index) => `app/${index}`)) + 1;
    for (let index = 0; index < 6_000; index++) etcd.write("other");
    const span = ["--rev", `${from}`, "--until-rev", `${etcd.revision}`];
    const { stderr } = await metastore([
      "watch",
      "app/",
      "--prefix",
      ...span,
      "--endpoints",
      await etcd.start(),
    ]);
    assert.match(stderr, /Error: .*does not report the progress/);
  });
});
