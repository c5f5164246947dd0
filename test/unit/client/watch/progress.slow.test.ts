/** Checks that no result depends on a progress notification that the server may drop or send early. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { type ChangesOptions, type MetaStoreClient, prefix } from "../../../../src/client/index.ts";
import { TestClock } from "../../../support/harness/test-clock.ts";
import { openClients, startFakeServer } from "../fake-server.ts";
import { put, respond, scripted } from "../fake-watch.ts";
import { type Behaviour, FakeEtcd } from "./fake-etcd.ts";

const timeouts = { timeoutMs: 600_000, connectTimeoutMs: 600_000 };

const unreliable: Record<string, Behaviour> = {
  "etcd 3.5.7, which sends them early": { version: "3.5.7", progress: "early" },
  "etcd 3.5.12, which drops them": { version: "3.5.12", progress: "dropped" },
  "etcd's gRPC proxy, which drops them": { version: "3.7.4", progress: "dropped", isProxy: true },
};

const keysUnderApp = (count: number): string[] => Array.from({ length: count }, (_, index) => `app/${index}`);

function writeOthers(etcd: FakeEtcd, count: number): number {
  for (let index = 0; index < count; index++) etcd.write("other");
  return etcd.revision;
}

async function changesOf(client: MetaStoreClient, options: ChangesOptions): Promise<string[]> {
  const events = await Array.fromAsync(client.changes(prefix("app/"), options));
  return events.map(({ revision, type, key }) => `${revision} ${type} ${key}`);
}

describe("Progress notifications", function () {
  this.timeout(60_000);
  const open = openClients();

  async function start(behaviour: Behaviour) {
    const etcd = new FakeEtcd(behaviour);
    return { etcd, client: open({ endpoints: await etcd.start(), ...timeouts }) };
  }

  for (const [name, behaviour] of Object.entries(unreliable)) {
    describe(`of ${name}`, () => {
      let etcd: FakeEtcd;
      let client: MetaStoreClient;

      beforeEach(async () => {
        ({ etcd, client } = await start(behaviour));
      });

      it("are not needed to read a span that ends with other keys, by a user who may read only a prefix", async () => {
        etcd.mayReadAllKeys = false;
        etcd.txnOpsMax = 50;
        etcd.write("app/a");
        etcd.write("-app/a", "app/b");
        const to = writeOthers(etcd, 200);
        assert.deepEqual(await changesOf(client, { from: 1, to }), [
          "2 put app/a",
          "3 delete app/a",
          "3 put app/b",
        ]);
        assert.deepEqual(await changesOf(client, { from: 1, to, only: "delete" }), ["3 delete app/a"]);
        assert.deepEqual(await changesOf(client, { from: 4, to }), []);
      });

      it("are not needed to find a key that existed only within the span", async () => {
        etcd.write("app/a");
        etcd.write("-app/a");
        writeOthers(etcd, 1);
        const history = await Array.fromAsync(client.history("app/a"));
        assert.deepEqual(
          history.map((item) => item.type),
          ["delete", "put"],
        );
        assert.deepEqual(await changesOf(client, { from: 2, to: 4 }), ["2 put app/a", "3 delete app/a"]);
      });

      it("are not needed to read an empty store", async () => {
        assert.deepEqual(await changesOf(client, { from: 1, to: 1 }), []);
      });

      it("are replaced by a watch of all keys only for a range with many keys", async () => {
        etcd.write("app/a");
        assert.deepEqual(await changesOf(client, { from: 3, to: writeOthers(etcd, 5) }), []);
        assert.ok(!etcd.costs.has("all keys"));
        const from = etcd.write(...keysUnderApp(500)) + 1;
        assert.deepEqual(await changesOf(client, { from, to: writeOthers(etcd, 1_100) }), []);
        assert.ok(etcd.costs.has("all keys"));
      });

      it("are named as the reason if a user with a prefix reads many keys and revisions", async () => {
        etcd.mayReadAllKeys = false;
        const from = etcd.write(...keysUnderApp(10_000)) + 1;
        await assert.rejects(changesOf(client, { from, to: writeOthers(etcd, 6_000) }), {
          code: "FAILED_PRECONDITION",
          message:
            /revisions 3 to 6002, because the server does not report the progress .* a user who may read all keys/,
        });
      });

      it("do not vouch for the compaction revision, which may have lost its events", async () => {
        etcd.compactRevision = writeOthers(etcd, 3);
        etcd.write("app/a");
        for (const span of [
          { from: 2, to: 5 },
          { from: 4, to: 5 },
          { from: 4, to: 4 },
        ])
          await assert.rejects(changesOf(client, span), { name: "CompactedError", compactRevision: 5 });
        assert.deepEqual(await changesOf(client, { from: 5, to: 5 }), ["5 put app/a"]);
      });

      it("are not needed to read more revisions than etcd sends in one response", async () => {
        const expected = keysUnderApp(2_100).map((key) => `${etcd.write(key)} put ${key}`);
        assert.deepEqual(await changesOf(client, { from: 2, to: writeOthers(etcd, 1) }), expected);
      });

      it("do not decide when a watcher reports progress", async () => {
        etcd.write("app/a");
        writeOthers(etcd, 1);
        const watcher = client.watch(prefix("app/"), { startRevision: 2 });
        const seen: number[] = [];
        watcher.on("event", ({ revision }) => seen.push(revision));
        watcher.requestProgress();
        assert.deepEqual([await once(watcher, "progress"), seen], [[3], [2]]);
      });

      it("are not needed for a mirror to reach a revision of other keys", async () => {
        const mirror = await client.mirror("app/");
        etcd.write("app/a");
        await mirror.waitFor(writeOthers(etcd, 1));
        assert.deepEqual([...mirror], [["a", "v"]]);
      });
    });
  }

  for (const version of ["3.5.16", "3.7.4"]) {
    it(`are used on etcd ${version}, without further reads and from the compaction revision on`, async () => {
      const { etcd, client } = await start({ version, progress: "sound" });
      etcd.compactRevision = etcd.write("app/a");
      // The client's clock stands still, so a busy host cannot make the notification overdue.
      const patient = open({ endpoints: client.endpoints, ...timeouts }, new TestClock());
      assert.deepEqual(await changesOf(patient, { from: 2, to: writeOthers(etcd, 3) }), ["2 put app/a"]);
      assert.deepEqual([...etcd.costs], []);
    });
  }

  it("are replaced by reads if a server that should send them does not", async () => {
    const { etcd, client } = await start({ version: "3.7.4", progress: "dropped" });
    etcd.write("app/a");
    assert.deepEqual(await changesOf(client, { from: 2, to: writeOthers(etcd, 1) }), ["2 put app/a"]);
  });
});

describe("MetaStoreClient.watch through etcd's gRPC proxy", () => {
  const open = openClients();

  for (const only of ["put", "delete"] as const)
    it(`delivers every ${only} of a long history to a watch that has this filter`, async () => {
      const etcd = new FakeEtcd({ version: "3.7.4", progress: "dropped", isProxy: true });
      const expected: number[] = [];
      for (let count = 0; count < 1_500; count++)
        expected.push({ put: etcd.write("job"), delete: etcd.write("-job") }[only]);
      const client = open({ endpoints: await etcd.start(), ...timeouts });
      const watcher = client.watch("job", { startRevision: 2, only });
      await once(watcher, "created");
      // A live event ends the loop, also if some of the history is lost.
      expected.push({ put: etcd.write("job"), delete: etcd.write("-job") }[only]);
      const revisions: number[] = [];
      for await (const { revision } of watcher) {
        revisions.push(revision);
        if (revision === expected.at(-1)) break;
      }
      assert.deepEqual(revisions, expected);
    });

  it("gives each watch its own events if the confirmations are out of order", async () => {
    const calls: (() => void)[][] = [];
    const watch = scripted((request, call, callNumber) => {
      if (request.case !== "create") return;
      calls[callNumber] ??= [];
      const confirmations = calls[callNumber];
      const watchId = confirmations.length;
      confirmations.push(() => {
        respond(call, 4, { watchId, created: true });
        respond(call, 5, { watchId, events: [put(request.request.key, 5)] });
      });
      if (callNumber > 1) confirmations[watchId]!();
      else if (watchId === 1) for (const confirm of confirmations.toReversed()) confirm();
    });
    const { endpoint } = await startFakeServer({ duplex: { "Watch/Watch": watch } });
    const client = open({ endpoints: endpoint, ...timeouts });
    const watchers = ["a", "b"].map((key) => client.watch(key, { onRetry: () => undefined }));
    const events = await Promise.all(watchers.map((watcher) => once(watcher, "event")));
    assert.deepEqual(
      events.map(([{ key }]) => key),
      ["a", "b"],
    );
  });

  it("resumes a watch that the proxy confirms without the cluster's ID", async () => {
    const watch = scripted((request, call, callNumber) => {
      if (request.case !== "create") return;
      const header = { clusterId: 0n, memberId: 0n, revision: 5, raftTerm: 0 };
      respond(call, 4, { created: true, ...(callNumber > 1 && { header }) });
      if (callNumber === 1) call.end();
      else respond(call, 5, { events: [put("a", 5)] });
    });
    const { endpoint } = await startFakeServer({ duplex: { "Watch/Watch": watch } });
    const watcher = open({ endpoints: endpoint, ...timeouts }).watch("a", { onRetry: () => undefined });
    assert.equal((await once(watcher, "event"))[0].revision, 5);
  });
});
