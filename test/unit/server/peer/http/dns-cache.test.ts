import assert from "node:assert/strict";
import type { LookupAddress } from "node:dns";
import { DnsCache, type LookupAll } from "../../../../../src/server/peer/http/dns-cache.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";

const both: LookupAddress[] = [
  { address: "::1", family: 6 },
  { address: "10.0.0.1", family: 4 },
];

/** A fake resolver whose lookups complete only when the test calls `completeFirst()`. */
class FakeResolver {
  readonly queried: string[] = [];
  readonly #open: (() => void)[] = [];

  readonly lookupAll: LookupAll = (hostname, _options, done) => {
    this.queried.push(hostname);
    this.#open.push(() => {
      if (hostname === "missing") done(Object.assign(new Error("none"), { code: "ENOTFOUND" }), []);
      else done(null, both);
    });
  };

  completeFirst(): void {
    this.#open.shift()?.();
  }
}

function lookUp(cache: DnsCache, hostname: string, options: { all?: boolean; family?: number }): unknown[] {
  const results: unknown[] = [];
  cache.lookup(hostname, options, (error, address, family) => results.push(error?.code ?? address, family));
  return results;
}

describe("DnsCache", () => {
  it("merges concurrent lookups of the same name", () => {
    const names = new FakeResolver();
    const cache = new DnsCache(names.lookupAll);
    const first = lookUp(cache, "a", { all: true });
    const second = lookUp(cache, "a", {});
    const third = lookUp(cache, "a", { family: 4 });
    assert.deepEqual(names.queried, ["a"]);
    names.completeFirst();
    assert.deepEqual([first[0], second, third], [both, ["::1", 6], ["10.0.0.1", 4]]);
    lookUp(cache, "a", {});
    assert.deepEqual(
      names.queried,
      ["a", "a"],
      "a later lookup must query the resolver again, because addresses can change",
    );
  });

  it("runs two lookups at a time and queues the others in order, as long as no lookup is slow", () => {
    const names = new FakeResolver();
    const cache = new DnsCache(names.lookupAll);
    for (const name of ["a", "b", "c", "d", "c"]) lookUp(cache, name, {});
    assert.deepEqual(names.queried, ["a", "b"]);
    names.completeFirst();
    assert.deepEqual(names.queried, ["a", "b", "c"]);
    names.completeFirst();
    assert.deepEqual(names.queried, ["a", "b", "c", "d"]);
  });

  it("fails with ENOTFOUND if a name has no address", () => {
    const names = new FakeResolver();
    const cache = new DnsCache(names.lookupAll);
    const result = lookUp(cache, "missing", {});
    names.completeFirst();
    assert.equal(result[0], "ENOTFOUND");
    const none: LookupAll = (_hostname, _options, done) => done(null, []);
    assert.equal(lookUp(new DnsCache(none), "a", {})[0], "ENOTFOUND");
  });

  it("keeps resolving other host names while lookups hang, and allows only one lookup at a time for names known to be slow", () => {
    const clock = new SimClock();
    const names = new FakeResolver();
    const cache = new DnsCache(names.lookupAll, clock);
    for (const name of ["dead-1", "dead-2", "alive"]) lookUp(cache, name, {});
    assert.deepEqual(names.queried, ["dead-1", "dead-2"]);
    clock.advance(500);
    assert.deepEqual(names.queried, ["dead-1", "dead-2", "alive"]);
    for (let i = 0; i < 3; i++) names.completeFirst();
    names.queried.length = 0;
    for (const name of ["dead-1", "dead-2", "alive"]) lookUp(cache, name, {});
    assert.deepEqual(names.queried, ["dead-1", "alive"], "only one slow name may be looked up at a time");
    names.completeFirst();
    assert.deepEqual(names.queried, ["dead-1", "alive", "dead-2"]);
  });

  it("falls back to cached addresses if a lookup is slow, and times out if there are none", () => {
    const clock = new SimClock();
    const names = new FakeResolver();
    const cache = new DnsCache(names.lookupAll, clock);
    lookUp(cache, "a", {});
    names.completeFirst();
    const [known, unknown] = [lookUp(cache, "a", { family: 4 }), lookUp(cache, "b", {})];
    clock.advance(100);
    assert.deepEqual([known, unknown], [["10.0.0.1", 4], []]);
    clock.advance(3_900);
    assert.equal(unknown[0], "ETIMEOUT");
    names.completeFirst();
    assert.equal(known.length, 2, "a callback must not be called twice");
  });

  it("uses cached addresses after a resolver failure, but not after ENOTFOUND", () => {
    let code = "";
    const lookupAll: LookupAll = (_hostname, _options, done) =>
      code === "" ? done(null, both) : done(Object.assign(new Error(code), { code }), []);
    const cache = new DnsCache(lookupAll, new SimClock());
    assert.equal(lookUp(cache, "a", {})[0], "::1");
    code = "EAI_AGAIN";
    assert.equal(lookUp(cache, "a", {})[0], "::1");
    assert.equal(lookUp(cache, "b", {})[0], "EAI_AGAIN");
    code = "ENOTFOUND";
    assert.equal(lookUp(cache, "a", {})[0], "ENOTFOUND");
  });
});
