import assert from "node:assert/strict";
import { type ByteString, fromUtf8 } from "../../../../../../src/lib/bytes.ts";
import { limits } from "../../../../../../src/lib/limits.ts";
import { Operations } from "../../../../../../src/server/api/index.ts";
import { pageOfKeys, readLeases } from "../../../../../../src/server/api/services/lease/lease-pages.ts";
import { TestClock } from "../../../../../support/harness/test-clock.ts";
import { startTestNode, type TestNode } from "../../../../../support/test-node.ts";
import { FakeContext, tableOptions } from "../../fake-call.ts";

// On the system clock, a fast host can examine all keys within one time slice.
const clock = new TestClock();

describe("readLeases", () => {
  let node: TestNode;
  beforeEach(async () => {
    node = await startTestNode();
    for (const id of [7n, -2n, 3n, 5n]) await node.leases.grant(id, 60);
  });

  async function read(limit: number, after?: bigint) {
    const page = await readLeases(
      new Operations(node, tableOptions),
      { limit, after },
      new FakeContext(),
      clock,
    );
    return { ...page, leases: page.leases.map(({ id }) => id) };
  }

  it("orders the leases by their unsigned ids, after a read barrier", async () => {
    assert.deepEqual(await read(2), { leases: [3n, 5n], count: 4, next: 5n });
    assert.equal(node.barriers, 3, "one for the list, and one for the TTL of each lease");
    assert.deepEqual(await read(2, 5n), { leases: [7n, -2n], count: 4, next: undefined });
    assert.deepEqual(await read(2, -3n), { leases: [-2n], count: 4, next: undefined });
  });

  it("leaves out a lease that is revoked during the read, but keeps one that has only run out of time", async () => {
    node.leases.timeToLive = async (id) => ({
      header: undefined,
      id,
      ttl: -1,
      grantedTtl: id === 5n ? 0 : 60,
      keys: [],
    });
    assert.deepEqual(await read(2), { leases: [3n], count: 4, next: 5n });
  });
});

describe("pageOfKeys", () => {
  it("returns every key once and in order, and yields to the event loop while it examines many keys", async () => {
    const keys = Array.from({ length: 12_000 }, (_, i) => fromUtf8(String((i * 7_919) % 12_000)));
    const listed: ByteString[] = [];
    for (let more = true; more;) {
      let hasYielded = false;
      setImmediate(() => {
        hasYielded = true;
      });
      const page = await pageOfKeys(keys, { after: listed.at(-1), limit: 1_000 }, clock);
      assert.deepEqual([page.keys.length, hasYielded], [1_000, true]);
      listed.push(...page.keys);
      more = page.more;
    }
    assert.deepEqual(listed, keys.toSorted());
  });

  it("ends a page when its keys reach limits.httpPageBytesMax", async () => {
    const keys = ["c", "a", "b"].map((letter) => fromUtf8(letter.repeat(limits.httpPageBytesMax / 2)));
    const page = await pageOfKeys(keys, { after: undefined, limit: 10 }, clock);
    assert.deepEqual([page.keys.map((key) => key[0]), page.more], [["a", "b"], true]);
  });
});
