import assert from "node:assert/strict";
import type { LookupAddress } from "node:dns";
import { DnsCache, type LookupAll } from "../../../../../src/server/peer/http/dns-cache.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";

const both: LookupAddress[] = [
  { address: "::1", family: 6 },
  { address: "10.0.0.1", family: 4 },
];

/** A name server that answers when it is told to. */
class SlowNames {
  readonly asked: string[] = [];
  readonly #open: (() => void)[] = [];

  readonly lookupAll: LookupAll = (hostname, _options, done) => {
    this.asked.push(hostname);
    this.#open.push(() => {
      if (hostname === "missing") done(Object.assign(new Error("none"), { code: "ENOTFOUND" }), []);
      else done(null, both);
    });
  };

  answerFirst(): void {
    this.#open.shift()?.();
  }
}

function ask(hosts: DnsCache, hostname: string, options: { all?: boolean; family?: number }): unknown[] {
  const answers: unknown[] = [];
  hosts.lookup(hostname, options, (error, address, family) => answers.push(error?.code ?? address, family));
  return answers;
}

describe("Looking up the hosts of peers", () => {
  it("asks once for all who want the same name", () => {
    const names = new SlowNames();
    const hosts = new DnsCache(names.lookupAll);
    const first = ask(hosts, "a", { all: true });
    const second = ask(hosts, "a", {});
    const third = ask(hosts, "a", { family: 4 });
    assert.deepEqual(names.asked, ["a"]);
    names.answerFirst();
    assert.deepEqual([first[0], second, third], [both, ["::1", 6], ["10.0.0.1", 4]]);
    ask(hosts, "a", {});
    assert.deepEqual(names.asked, ["a", "a"], "answers are not kept: addresses change");
  });

  it("leaves threads for the disk: two lookups at a time, the others in their order", () => {
    const names = new SlowNames();
    const hosts = new DnsCache(names.lookupAll);
    for (const name of ["a", "b", "c", "d", "c"]) ask(hosts, name, {});
    assert.deepEqual(names.asked, ["a", "b"]);
    names.answerFirst();
    assert.deepEqual(names.asked, ["a", "b", "c"]);
    names.answerFirst();
    assert.deepEqual(names.asked, ["a", "b", "c", "d"]);
  });

  it("says when there is no address", () => {
    const names = new SlowNames();
    const hosts = new DnsCache(names.lookupAll);
    const answer = ask(hosts, "missing", {});
    names.answerFirst();
    assert.equal(answer[0], "ENOTFOUND");
    const none: LookupAll = (_hostname, _options, done) => done(null, []);
    assert.equal(ask(new DnsCache(none), "a", {})[0], "ENOTFOUND");
  });

  it("binds names to IPv4 where they have it, and addresses as they are", async () => {
    const names: LookupAll = (_hostname, _options, done) => done(null, both);
    const hosts = new DnsCache(names);
    assert.equal(await hosts.bindAddress("localhost"), "10.0.0.1");
    assert.equal(await hosts.bindAddress("::1"), "::1");
    const none: LookupAll = (_hostname, _options, done) => done(new Error("broken"), []);
    await assert.rejects(new DnsCache(none).bindAddress("x"), /broken/);
  });
  it("does not let names that hang hold up the others, nor each other for ever", () => {
    const clock = new SimClock();
    const names = new SlowNames();
    const hosts = new DnsCache(names.lookupAll, clock);
    for (const name of ["dead-1", "dead-2", "alive"]) ask(hosts, name, {});
    assert.deepEqual(names.asked, ["dead-1", "dead-2"]);
    clock.advance(500);
    assert.deepEqual(names.asked, ["dead-1", "dead-2", "alive"]);
    for (let i = 0; i < 3; i++) names.answerFirst();
    names.asked.length = 0;
    for (const name of ["dead-1", "dead-2", "alive"]) ask(hosts, name, {});
    assert.deepEqual(names.asked, ["dead-1", "alive"], "only one of those that have hung");
    names.answerFirst();
    assert.deepEqual(names.asked, ["dead-1", "alive", "dead-2"]);
  });

  it("answers with the last good addresses when no news comes, and in the end with an error", () => {
    const clock = new SimClock();
    const names = new SlowNames();
    const hosts = new DnsCache(names.lookupAll, clock);
    ask(hosts, "a", {});
    names.answerFirst();
    const [known, unknown] = [ask(hosts, "a", { family: 4 }), ask(hosts, "b", {})];
    clock.advance(100);
    assert.deepEqual([known, unknown], [["10.0.0.1", 4], []]);
    clock.advance(3_900);
    assert.equal(unknown[0], "ETIMEOUT");
    names.answerFirst();
    assert.equal(known.length, 2, "nobody is answered twice");
  });

  it("takes a name server that is away for no news, and a name that is gone for one", () => {
    let code = "";
    const lookupAll: LookupAll = (_hostname, _options, done) =>
      code === "" ? done(null, both) : done(Object.assign(new Error(code), { code }), []);
    const hosts = new DnsCache(lookupAll, new SimClock());
    assert.equal(ask(hosts, "a", {})[0], "::1");
    code = "EAI_AGAIN";
    assert.equal(ask(hosts, "a", {})[0], "::1");
    assert.equal(ask(hosts, "b", {})[0], "EAI_AGAIN");
    code = "ENOTFOUND";
    assert.equal(ask(hosts, "a", {})[0], "ENOTFOUND");
  });
});
