import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import * as fc from "fast-check";
import type { JsonKey, KeyList } from "../../../../../../../src/lib/api/rest-types.ts";
import { type ByteString, EMPTY } from "../../../../../../../src/lib/bytes.ts";
import { RequestError } from "../../../../../../../src/lib/errors.ts";
import { limits } from "../../../../../../../src/lib/limits.ts";
import { HttpFixture } from "../../http-fixture.ts";

const encode = (bytes: string): string => Buffer.from(bytes, "latin1").toString("hex").replace(/../g, "%$&");
const bytesOf = ({ key, keyB64 = "" }: JsonKey): string =>
  (key === undefined ? Buffer.from(keyB64, "base64") : Buffer.from(key)).toString("latin1");

describe("Reading keys over REST", () => {
  let fixture: HttpFixture;
  beforeEach(async () => {
    fixture = await HttpFixture.start({ surface: "client" });
  });
  afterEach(() => fixture.stop());

  const store = (key: string, value = "v") =>
    fixture.node.kv.put({
      key: key as ByteString,
      value: value as ByteString,
      lease: 0n,
      prevKv: false,
      ignoreValue: false,
      ignoreLease: false,
    });
  const get = (target: string) => fixture.call("GET", `/v1/keys/${target}`);
  const list = async (target: string): Promise<KeyList> => {
    const { status, text } = await get(target);
    assert.equal(status, 200, text);
    return JSON.parse(text);
  };

  for (const path of ["keys/big", "keys/big?prefix", "history/big"]) {
    it(`does not build concurrent large responses in one event-loop iteration: ${path}`, async () => {
      store("big", "x".repeat(200_000));
      const count = 5;
      const barrier = Promise.withResolvers<void>();
      let waitingCount = 0;
      fixture.node.reads.waitForReadIndex = () => {
        if (++waitingCount === count) barrier.resolve();
        return barrier.promise;
      };
      const responses = Array.from({ length: count }, () => fixture.call("GET", `/v1/${path}`));
      await barrier.promise;
      await setImmediate();
      const handledCount = fixture.observed.filter((line) => line.startsWith("handled")).length;
      for (const { status } of await Promise.all(responses)) assert.equal(status, 200);
      assert.ok(handledCount <= 1, `${handledCount} responses were built`);
    });
  }

  it("limits the number of values that concurrent requests load from disk", async () => {
    const { kv } = fixture.node;
    store("a");
    const count = Math.ceil(fixture.memory.diskReads.keys.bytesMax / 1_572_864) + 5;
    const [barrier, disk] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    let [waitingCount, loadingCount] = [0, 0];
    fixture.node.reads.waitForReadIndex = () => {
      if (++waitingCount === count) barrier.resolve();
      return barrier.promise;
    };
    const range = kv.range.bind(kv);
    Object.defineProperty(kv, "isInMemory", { value: false });
    kv.range = (request) => {
      loadingCount++;
      return disk.promise.then(() => range(request));
    };
    const responses = Array.from({ length: count }, () => get("a"));
    await barrier.promise;
    await setImmediate();
    const concurrentCount = loadingCount;
    disk.resolve();
    for (const { text } of await Promise.all(responses)) assert.equal(text, "v");
    assert.ok(concurrentCount > 0 && concurrentCount < count, `${concurrentCount} values were loading`);
  });

  it("returns every key or group exactly once, for any prefix, delimiter, start and page size", async () => {
    const text = (minLength: number, maxLength: number) =>
      fc.string({ unit: fc.constantFrom("a", "/", "\0", "\xff"), minLength, maxLength });
    const keySets = fc.uniqueArray(text(1, 5), { maxLength: 80, size: "max" });
    const start = fc.option(text(0, 3), { nil: undefined });
    const inputs = [keySets, text(0, 1), text(0, 2), start, fc.integer({ min: 1, max: 30 })] as const;
    const property = fc.property(...inputs, async (keys, prefix, delimiter, after, limit) => {
      fixture.node.kv.deleteRange({ key: "\0" as ByteString, rangeEnd: "\0" as ByteString, prevKv: false });
      for (const key of keys) store(key);
      const expected = new Map<string, number>();
      for (const key of keys.filter((each) => each.startsWith(prefix))) {
        const at = delimiter === "" ? -1 : key.indexOf(delimiter, prefix.length);
        const entry = at < 0 ? key : key.slice(0, at + delimiter.length);
        if (entry > (after ?? "")) expected.set(entry, (expected.get(entry) ?? 0) + 1);
      }
      const target = `${encode(prefix)}?prefix&limit=${limit}&delimiter=${encode(delimiter)}`;
      const found: [string, number][] = [];
      let leftKeys = [...expected.values()].reduce((sum, count) => sum + count, 0);
      for (let position = after === undefined ? "" : `&after=${encode(after)}`; ;) {
        const page = await list(target + position);
        const entries = [...page.kvs.map((kv) => ({ ...kv, count: 1 })), ...page.prefixes];
        assert.equal(page.count, leftKeys);
        assert.ok(page.more ? entries.length === limit : entries.length <= limit);
        for (const entry of entries) {
          found.push([bytesOf(entry), entry.count]);
          leftKeys -= entry.count;
        }
        if (!page.more) break;
        position = `&cursor=${page.next}`;
      }
      assert.deepEqual([found.length, new Map(found)], [expected.size, expected]);
    });
    await fc.assert(property, { numRuns: 60 });
  });

  it("reads later pages at the revision of the first, and reports if it has been compacted", async () => {
    for (const key of ["a", "b"]) store(key, "old");
    const { next } = await list("?prefix&limit=1");
    for (const key of ["b", "c"]) store(key, "new");
    const page = await list(`?prefix&cursor=${next}`);
    assert.deepEqual([page.revision, page.kvs.map(({ value }) => value), page.next], [3, ["old"], undefined]);
    fixture.node.kv.compact(5);
    assert.equal(JSON.parse((await get(`?prefix&cursor=${next}`)).text).code, "revision-compacted");
  });

  it("counts the keys under each common prefix of a listing with ?delimiter, without reading them all", async () => {
    for (let i = 0; i < 3_000; i++) store(`${i % 3}/${i}`);
    const { kv } = fixture.node;
    const range = kv.range.bind(kv);
    let readKeys = 0;
    kv.range = async (...args) => {
      const response = await range(...args);
      readKeys += response.kvs.length;
      return response;
    };
    const { prefixes } = await list("?prefix&delimiter=/");
    assert.deepEqual(
      prefixes,
      ["0/", "1/", "2/"].map((key) => ({ key, count: 1_000 })),
    );
    assert.ok(readKeys < 50, `${readKeys} keys were read`);
  });

  it("ends a page at httpPageBytesMax, unless the values are omitted", async () => {
    for (const key of "abc") store(key, "x".repeat(limits.httpPageBytesMax / 2));
    const page = await list("?prefix");
    assert.deepEqual([page.kvs.length, page.more], [2, true]);
    assert.equal((await list("?prefix&keysOnly")).kvs.length, 3);
  });

  it("reads fewer keys at a time if the disk engine cannot load a batch within its memory limit", async () => {
    for (const key of "abcde") store(key);
    const { kv } = fixture.node;
    const range = kv.range.bind(kv);
    Object.defineProperty(kv, "isInMemory", { value: false });
    kv.range = async (request, isCounted, loadedBytesMax) => {
      if (loadedBytesMax !== undefined) throw new RequestError("responseTooLarge");
      return await range(request, isCounted);
    };
    assert.equal((await list("?prefix")).kvs.map(bytesOf).join(EMPTY), "abcde");
  });

  it("reports the lease of a key in a keys-only listing", async () => {
    const { headers } = await fixture.call("PUT", "/v1/keys/k?ttl=60", { body: "v" });
    assert.deepEqual((await list("?prefix&keysOnly")).kvs, [
      { key: "k", createRevision: 2, modRevision: 2, version: 1, lease: headers["x-metastore-lease"] },
    ]);
  });

  it("returns the keys as they were at the time given in ?at", async () => {
    const { node } = fixture;
    const codeAt = async (time: string) => JSON.parse((await get(`k?at=${time}`)).text).code;
    node.commitTimes.restore(Buffer.alloc(0));
    node.commitTimeProposer.clusterTimeMs = () => Date.parse("2030-01-01T02:00:00Z");
    assert.equal(await codeAt("2030-01-01T00:30:00Z"), "revision-compacted");
    for (const hour of ["00", "01"]) {
      node.commitTimes.record(Date.parse(`2030-01-01T${hour}:00:00Z`));
      store("k", hour);
    }
    assert.equal((await get("k?at=2030-01-01T00:30:00Z")).text, "00");
    assert.equal((await get("k?at=2030-01-01T02:30:00+01:00")).text, "01");
    for (const at of ["2030-01-01 02:30:00+01", "2030-01-01 01:30:00 +0000 UTC", "@1893461400"])
      assert.equal((await get(`k?${new URLSearchParams({ at })}`)).text, "01", at);
    assert.equal(await codeAt("2030-01-01T01:30:00"), "invalid-request");
    assert.equal((await list("?prefix&at=2030-01-01T00:30:00Z")).revision, 2);
    assert.equal(await codeAt("2020-01-01T00:00:00Z"), "revision-compacted");
    assert.equal((await get("k?at=2030-01-01T02:05:00Z")).text, "01");
    assert.equal(await codeAt("2030-01-01T02:05:01Z"), "future-time");
    assert.equal(await codeAt("2030-02-30T00:00:00Z"), "invalid-request");
    assert.equal(await codeAt("2030-01-01T00:30:00Z&revision=2"), "invalid-request");
    node.commitTimeProposer.clusterTimeMs = () => Date.parse("2030-01-01T00:40:00Z");
    assert.equal(await codeAt("2030-01-01T00:30:00Z"), "ambiguous-time");
  });

  it("responds with 412 if If-Match does not list the key's ETag", async () => {
    store("k");
    for (const [tags, status] of [
      ['"2"', 200],
      ['"1", "2"', 200],
      ["*", 200],
      ['"1"', 412],
      ['W/"2"', 412],
    ] as const)
      assert.equal(
        (await fixture.call("GET", "/v1/keys/k", { headers: { "if-match": tags } })).status,
        status,
        tags,
      );
  });
});
