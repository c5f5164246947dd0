import assert from "node:assert/strict";
import type { KeyValue, RangeRequest, RangeResponse } from "../../../../../../src/codec/index.ts";
import { type ByteString, fromUtf8, toUtf8 } from "../../../../../../src/lib/bytes.ts";
import type { KeyOperations } from "../../../../../../src/server/api/http/keys/key-operations.ts";
import { listInPages } from "../../../../../../src/server/api/http/keys/pagination.ts";

const names = Array.from({ length: 50 }, (_, i) => `k${String(i).padStart(2, "0")}`);

const listRequest: RangeRequest = {
  ...{ key: fromUtf8("k"), rangeEnd: fromUtf8("l"), limit: 40, revision: 0, sortOrder: 0, sortTarget: 0 },
  ...{ serializable: false, keysOnly: false, countOnly: false },
  ...{ minModRevision: 0, maxModRevision: 0, minCreateRevision: 0, maxCreateRevision: 0 },
};

/**
 * Returns a fake member at revision 9 with the keys `names`, all with the same value, and the list of
 * requests it receives.
 */
function memberWith(valueBytes: number, isInMemory = false) {
  const value = "x".repeat(valueBytes) as ByteString;
  const requests: RangeRequest[] = [];
  const range = async (request: RangeRequest): Promise<RangeResponse> => {
    requests.push(request);
    const found = names.map(fromUtf8).filter((key) => key >= request.key);
    const kvs = found
      .slice(0, request.limit)
      .map((key): KeyValue => ({ key, value, createRevision: 2, modRevision: 2, version: 1, lease: 0n }));
    const header = { clusterId: 0n, memberId: 0n, revision: 9, raftTerm: 1 };
    return { header, kvs, more: found.length > kvs.length, count: found.length };
  };
  return { operations: { isInMemory, range } as unknown as KeyOperations, requests };
}

async function keysOf(pages: Awaited<ReturnType<typeof listInPages>>["pages"]): Promise<string[]> {
  const keys: string[] = [];
  for await (const page of pages) keys.push(...page.map(({ key }) => toUtf8(key)));
  return keys;
}

describe("listInPages (reads a key listing from the store page by page)", () => {
  it("reads each page only when it is needed, at the same revision as the first page", async () => {
    const { operations, requests } = memberWith(400_000);
    const { more, count, pages } = await listInPages(operations, listRequest);
    assert.deepEqual([more, count, requests.length], [true, 50, 1]);
    assert.deepEqual(await keysOf(pages), names.slice(0, 40));
    assert.ok(requests.every(({ limit }) => limit <= 4));
    assert.ok(requests.slice(1).every(({ revision, serializable }) => revision === 9 && serializable));
  });

  it("reads every page at the requested revision", async () => {
    const { operations, requests } = memberWith(400_000);
    await keysOf((await listInPages(operations, { ...listRequest, revision: 5 })).pages);
    assert.ok(requests.length > 1 && requests.every(({ revision }) => revision === 5));
  });

  it("uses large pages if the values are small", async () => {
    const { operations, requests } = memberWith(10);
    const { pages } = await listInPages(operations, { ...listRequest, limit: 1_000 });
    assert.deepEqual(await keysOf(pages), names);
    assert.equal(requests.length, 2);
  });

  it("reads all keys in one request if the storage engine keeps its data in memory", async () => {
    const { operations, requests } = memberWith(400_000, true);
    const { pages } = await listInPages(operations, listRequest);
    assert.deepEqual(await keysOf(pages), names.slice(0, 40));
    assert.equal(requests.length, 1);
  });
});
