import assert from "node:assert/strict";
import { type ByteString, EMPTY, fromUtf8 } from "../../../../../../../src/lib/bytes.ts";
import { RequestError } from "../../../../../../../src/lib/errors.ts";
import { limits } from "../../../../../../../src/lib/limits.ts";
import { SimpleTokens } from "../../../../../../../src/server/api/credentials/simple-tokens.ts";
import { authChange } from "../../../../../../../src/server/auth/index.ts";
import { watchCatchUpLimits } from "../../../../../../../src/server/watch/index.ts";
import { createMemory, fillResponses } from "../../../../../../support/client-memory.ts";
import { until } from "../../../../../../support/harness/polling.ts";
import { failReads, stub } from "../../../../../../support/test-node.ts";
import { putRequest } from "../../../requests.ts";
import { HttpFixture } from "../../http-fixture.ts";
import { EventClient, manualIntervals, putAll } from "./event-client.ts";

describe("GET /v1/watch", () => {
  let fixture: HttpFixture;
  /** Runs the heartbeats and the check for a leader once. */
  let tick: () => void;
  beforeEach(async () => {
    fixture = await HttpFixture.start({ surface: "client" });
    tick = manualIntervals(fixture.clock);
  });
  afterEach(() => fixture.server.close(0));

  const watch = (target: string, headers = {}) =>
    EventClient.open(fixture.port, `/v1/watch/${target}`, headers);
  const resume = (target: string, id = "") => watch(target, { "last-event-id": id });
  const idAt = (position: string) => `${position}.${fixture.node.state.timelines.id}`;
  const put = (...keys: string[]) => putAll(fixture.node, keys);
  const compact = (revision: number) =>
    fixture.node.proposer.propose({ kind: "compaction", request: { revision, physical: false } });

  describe("events", () => {
    it("sends a ready event, then the changes to the watched key and no others", async () => {
      const client = await watch("a");
      await put("ab");
      await put("a");
      const request = { key: fromUtf8("a"), rangeEnd: EMPTY, prevKv: false };
      await fixture.node.proposer.propose({ kind: "deleteRange", request });
      await client.received(3);
      assert.equal(client.response.headers["content-type"], "text/event-stream");
      assert.equal(
        client.text,
        `retry: 1000\nid: ${idAt("1")}\nevent: ready\ndata: {"revision":1}\n\n` +
          `id: ${idAt("3")}\nevent: put\ndata: {"revision":3,"key":"a","value":"v","createRevision":3,"modRevision":3,"version":1}\n\n` +
          `id: ${idAt("4")}\nevent: delete\ndata: {"revision":4,"key":"a"}\n\n`,
      );
    });

    it("sends the initial values before ready, and omits all values with keysOnly", async () => {
      await fixture.node.leases.grant(0xabn, 60);
      await fixture.node.proposer.propose({ kind: "put", request: putRequest("a", "v", { lease: 0xabn }) });
      const client = await (await watch("?prefix&initial&keysOnly&previous")).received(2);
      await put("a");
      await client.received(3);
      const first = { key: "a", createRevision: 2, modRevision: 2, version: 1, lease: "ab" };
      assert.deepEqual(
        client.events.map(({ data }) => data),
        [
          { revision: 2, ...first, initial: true },
          { revision: 2 },
          { revision: 3, key: "a", createRevision: 2, modRevision: 3, version: 2, previous: first },
        ],
      );
    });

    it("escapes line breaks in a value so that they cannot inject events, and sends a non-UTF-8 key in base64", async () => {
      const client = await watch("%FF");
      const value = "\n\nevent: compacted\r\rdata: {}\n\n";
      await fixture.node.proposer.propose({
        kind: "put",
        request: putRequest("", value, { key: "\xff" as ByteString }),
      });
      const { data } = (await client.received(2)).events[1] ?? assert.fail();
      assert.deepEqual([data["keyB64"], data["value"]], ["/w==", value]);
    });

    it("starts at ?revision, and waits for a future one also after a reconnect", async () => {
      await put("a");
      assert.deepEqual((await (await watch("a?revision=2")).received(2)).summary, ["ready 1", "put a"]);
      const { lastEventId } = await (await watch("?prefix&revision=5")).received(1);
      const client = await resume("?prefix&revision=5", lastEventId);
      for (const key of ["b", "c", "d"]) await put(key);
      assert.deepEqual((await client.received(2)).summary, ["ready 4", "put d"]);
    });

    it("catches up with the leader before it resumes at an id that this member has not reached", async () => {
      fixture.node.reads.waitForReadIndex = () => put("c");
      assert.deepEqual((await (await resume("?prefix", "2")).received(1)).summary, ["ready 2"]);
    });

    it("does not resume at an id from another timeline, although the cluster has reached its revision", async () => {
      const { lastEventId } = await (await watch("a")).received(1);
      await put("a");
      assert.deepEqual((await (await resume("a", lastEventId)).received(2)).summary, ["ready 1", "put a"]);
      stub(fixture.node.state.timelines, { id: "00000000000000bb" });
      assert.deepEqual((await (await resume("a", lastEventId)).closed()).summary, ["compacted 0"]);
    });

    it("numbers the events of a revision across the fragments of a large response", async () => {
      const client = await watch("?prefix");
      await putAll(fixture.node, ["a", "b", "c"], "v".repeat(1_500_000));
      await client.received(4);
      assert.deepEqual(client.text.match(/(?<=^id: ).*/gm), ["1", "1+1", "1+2", "2"].map(idAt));
    });

    it("ends permanently at a revision that exceeds watchRevisionBytesMax", async () => {
      await put("a", "b");
      Object.assign(watchCatchUpLimits, { revisionBytesMax: 1 });
      try {
        const client = await (await watch("?prefix&revision=2")).closed();
        assert.deepEqual(client.summary, ["ready 1", "problem revision-too-large"]);
        assert.equal((await resume("?prefix&revision=2", client.lastEventId)).response.statusCode, 410);
      } finally {
        Object.assign(watchCatchUpLimits, { revisionBytesMax: limits.watchRevisionBytesMax });
      }
    });

    it("rejects an invalid request with 400, and responds to HEAD without leaving a stream open", async () => {
      for (const target of ["", "a?initial&revision=1", "a?revision=0"])
        assert.equal((await watch(target)).response.statusCode, 400, target);
      for (const id of ["x", "1+1@YQ"]) assert.equal((await resume("a", id)).response.statusCode, 400, id);
      assert.equal((await fixture.call("HEAD", "/v1/watch/a")).status, 200);
      assert.equal(fixture.node.watchHub.streamCount, 0);
    });
  });

  describe("compaction", () => {
    it("advances the id of an idle stream at a compaction, without waiting for a heartbeat", async () => {
      const client = await (await watch("a")).received(1);
      for (let i = 0; i < 3; i++) await put("other");
      await compact(4);
      await until(() => client.lastEventId === idAt("4"));
    });

    it("advances the id of an idle stream with each heartbeat, so that it can resume after a compaction", async () => {
      const client = await watch("a");
      for (let i = 0; i < 3; i++) await put("other");
      tick();
      await until(() => client.lastEventId === idAt("4"));
      assert.match(client.text, /^: heartbeat$/m);
      await compact(4);
      await put("a");
      assert.deepEqual((await (await resume("a", client.lastEventId)).received(2)).summary, [
        "ready 4",
        "put a",
      ]);
    });

    for (const id of ["1", "2+1", "2+1@YQ", "99"])
      it(`sends a compacted event if it cannot resume at Last-Event-ID ${id}, and responds to the reconnect with 410`, async () => {
        for (let i = 0; i < 3; i++) await put("a", "b");
        await compact(3);
        const client = await (await resume("?prefix&initial", id)).closed();
        assert.deepEqual(client.summary, ["compacted 3"]);
        assert.equal((await resume("?prefix&initial", client.lastEventId)).response.statusCode, 410);
      });
  });

  describe("a client that does not read", () => {
    const value = "v".repeat(1_000_000);
    const keys = Array.from({ length: 40 }, (_, at) => `k${at + 10}`);
    async function stalled(): Promise<EventClient> {
      const client = await (await watch("?prefix")).received(1);
      client.response.pause();
      for (const key of keys) await putAll(fixture.node, [key], value);
      await until(() => fixture.node.watchHub.slowWatcherCount === 1);
      return client;
    }

    it("makes the server buffer little more than watchQueueBytesMax, and later receives every event", async () => {
      const client = await stalled();
      const { bytes } = fixture.memory.responses;
      assert.ok(
        bytes > value.length && bytes < limits.watchQueueBytesMax + 3 * value.length,
        `${bytes} bytes`,
      );
      client.response.resume();
      assert.deepEqual((await client.received(41)).summary, ["ready 1", ...keys.map((key) => `put ${key}`)]);
    });

    it("receives a compacted event if the changes that it missed have been compacted", async () => {
      const client = await stalled();
      await compact(41);
      client.response.resume();
      assert.equal((await client.closed()).summary.at(-1), "compacted 41");
    });

    it("releases its memory and its watcher when it disconnects", async () => {
      (await stalled()).close();
      await until(() => fixture.node.watchHub.streamCount === 0);
      await until(() => fixture.memory.responses.bytes === 0);
      assert.deepEqual(
        fixture.observed.filter((line) => /^(started|handled)/.test(line)),
        ["started Watch", "handled Watch 1"],
      );
      assert.deepEqual(fixture.lines, []);
    });

    it("does not delay a shutdown for the whole grace period", async () => {
      await stalled();
      await fixture.server.close(3_600_000);
    });
  });

  describe("while the memory for responses is exhausted", () => {
    const value = "v".repeat(100_000);

    it("holds back a large change, and the changes after it, until there is memory", async () => {
      const client = await (await watch("?prefix")).received(1);
      const free = fillResponses(fixture.memory);
      const { bytes } = fixture.memory.responses;
      await putAll(fixture.node, ["a"], value);
      await put("b");
      assert.deepEqual([client.summary, fixture.memory.responses.bytes], [["ready 1"], bytes]);
      assert.equal(fixture.node.watchHub.slowWatcherCount, 1);
      free();
      assert.deepEqual((await client.received(3)).summary, ["ready 1", "put a", "put b"]);
      await until(() => fixture.memory.responses.bytes === 0);
    });

    it("holds back the initial values until there is memory", async () => {
      await putAll(fixture.node, ["a"], value);
      const free = fillResponses(fixture.memory);
      const opened = watch("?prefix&initial");
      await until(() => fixture.observed.includes("started RangeStream"));
      assert.ok(!fixture.observed.some((line) => line.startsWith("sent")));
      free();
      assert.deepEqual((await (await opened).received(2)).summary, ["put a", "ready 2"]);
      await until(() => fixture.memory.responses.bytes === 0);
    });
  });

  describe("temporary failures", () => {
    const conditions: Record<string, () => unknown> = {
      "no-leader": () => stub(fixture.node, { leaderId: 0n }),
      learner: () => stub(fixture.node, { isLearner: true }),
      timeout: () => failReads(fixture.node, new RequestError("timeout")),
      "too-many-requests": () => failReads(fixture.node, new RequestError("tooManyRequests")),
    };
    for (const [code, cause] of Object.entries(conditions))
      it(`reports ${code} to an EventSource with status 200 and keeps its id, but to other clients with an error status`, async () => {
        cause();
        const client = await (await resume("a", "1+1")).closed();
        assert.equal(client.response.statusCode, 200);
        assert.deepEqual([client.summary, client.lastEventId], [[`problem ${code}`], "1+1"]);
        assert.equal(JSON.parse((await fixture.call("GET", "/v1/watch/a")).text).code, code);
      });

    it("ends the stream when the member has had no leader for three election timeouts", async () => {
      const client = await watch("a");
      stub(fixture.node, { leaderId: 0n });
      for (let i = 0; i < 3; i++) tick();
      assert.deepEqual((await client.closed()).summary, ["ready 1", "problem no-leader"]);
    });

    it("ends the stream with an up-to-date id as soon as a shutdown begins", async () => {
      const client = await watch("a");
      await put("other");
      await fixture.server.close(3_600_000);
      await client.closed();
      assert.deepEqual([client.summary, client.lastEventId], [["ready 1", "problem stopped"], idAt("2")]);
    });
  });

  describe("with authentication", () => {
    beforeEach(async () => {
      for (const change of [
        authChange("userAdd", { name: "root", passwordHash: "$" }),
        authChange("userGrantRole", { name: "root", role: "root" }),
        authChange("enable", { tokenKey: fromUtf8("key") }),
      ])
        await fixture.node.proposer.propose({ kind: "auth", change });
    });

    it("ends the stream at the first heartbeat after its token has expired, and rejects the reconnect with 401", async () => {
      const { clock, node } = fixture;
      const { users } = node.authorizer;
      const token = await new SimpleTokens(users, createMemory(clock), 1, fixture.node).issue({
        user: "root",
        checkedAt: users.revision,
      });
      const client = await (await watch("a", { authorization: `Bearer ${token}` })).received(1);
      const [nowMs, wallMs] = [clock.nowMs() + 3_600_000, clock.wallMs() + 3_600_000];
      Object.assign(clock, { nowMs: () => nowMs, wallMs: () => wallMs });
      tick();
      assert.deepEqual((await client.closed()).summary, ["ready 1", "problem unauthenticated"]);
      assert.equal((await watch("a", { authorization: `Bearer ${token}` })).response.statusCode, 401);
    });

    it("sends an EventSource status 200 and a problem event if its password cannot be verified because there is no leader", async () => {
      failReads(fixture.node, new RequestError("noLeader"));
      const client = await watch("a", { authorization: `Basic ${btoa("root:root")}` });
      assert.deepEqual((await client.closed()).summary, ["problem no-leader"]);
    });
  });
});
