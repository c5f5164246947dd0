import assert from "node:assert/strict";
import { doublingBounds } from "../../../../src/lib/metrics/metrics.ts";
import { MetricsRegistry } from "../../../../src/server/metrics/registry.ts";
import { missing } from "../../../support/harness/facilities.ts";
import { skipIf } from "../../../support/harness/skip.ts";

describe("The registry of Prometheus metrics", () => {
  let registry: MetricsRegistry;
  beforeEach(() => {
    registry = new MetricsRegistry();
  });

  it("exposes a counter at zero from the start, and reflects later increments", async () => {
    const { value } = registry.counter("a_total", "A.");
    assert.equal(value, 0);
    assert.match(await registry.render(), /# HELP a_total A\.\n# TYPE a_total counter\na_total 0\n/);
    registry.counter("b_total", "B.").value += 3;
    assert.match(await registry.render(), /\nb_total 3\n/);
    assert.match(await registry.render(), /\nb_total 3\n/);
  });

  it("returns the same series for the same labels in any order", () => {
    const family = registry.counterFamily("a_total", "A.", ["x", "y"]);
    assert.equal(family({ x: "1", y: "2" }), family({ y: "2", x: "1" }));
    assert.notEqual(family({ x: "1", y: "2" }), family({ x: "2", y: "1" }));
  });

  it("writes infinite values and NaN as Prometheus spells them, and escapes backslashes", async () => {
    const family = registry.gaugeFamily("a", "A\\B\nC.", ["x"]);
    family({ x: "up" }).value = Number.POSITIVE_INFINITY;
    family({ x: "down" }).value = Number.NEGATIVE_INFINITY;
    family({ x: "\\" }).value = Number.NaN;
    assert.deepEqual((await registry.render()).trimEnd().split("\n"), [
      "# HELP a A\\\\B\\nC.",
      "# TYPE a gauge",
      'a{x="up"} +Inf',
      'a{x="down"} -Inf',
      'a{x="\\\\"} NaN',
    ]);
  });

  it("writes labels in alphabetical order and escapes them", async () => {
    const family = registry.counterFamily("a_total", "A.", ["z", "a"]);
    family({ z: 'q"\n', a: "1" }).value = 7;
    assert.match(await registry.render(), /a_total\{a="1",z="q\\"\\n"\} 7/);
  });

  it("calls a metric's callback on each scrape, and exposes only the series that the callback returned", async () => {
    let samples = [{ labels: { id: "1" }, value: 1 }];
    registry.gaugeFrom("g", "G.", () => samples, ["id"]);
    let total = 5;
    registry.counterFrom("c_total", "C.", () => total);
    assert.match(await registry.render(), /g\{id="1"\} 1[\s\S]*c_total 5/);
    samples = [{ labels: { id: "2" }, value: 4 }];
    total = 6;
    const text = await registry.render();
    assert.match(text, /g\{id="2"\} 4[\s\S]*c_total 6/);
    assert.ok(!text.includes('id="1"'));
  });

  it("exposes no value for a metric without labels if its callback returns no sample", async () => {
    registry.gaugeFrom("g", "G.", () => []);
    assert.doesNotMatch(await registry.render(), /^g /m);
  });

  it("exposes a histogram's cumulative buckets, sum and count, starting at zero", async () => {
    const family = registry.histogramFamily("h", "H.", ["op"], [1, 2]);
    const cell = family({ op: "put" });
    assert.match(await registry.render(), /h_count\{op="put"\} 0/);
    for (const value of [0.5, 1.5, 99]) cell.observe(value);
    assert.equal(family({ op: "put" }), cell);
    const text = await registry.render();
    for (const line of [
      'h_bucket{le="1",op="put"} 1',
      'h_bucket{le="2",op="put"} 2',
      'h_bucket{le="+Inf",op="put"} 3',
      'h_sum{op="put"} 101',
      'h_count{op="put"} 3',
    ]) {
      assert.ok(text.includes(line), line);
    }
  });

  it("throws unless exactly the metric's declared labels are given", () => {
    const family = registry.counterFamily("a_total", "A.", ["x"]);
    assert.throws(() => family({}), /takes the labels x/);
    assert.throws(() => family({ y: "1" }), /needs a value for its label x/);
    assert.throws(() => family({ x: "1", y: "1" }), /takes the labels x/);
  });

  it("fails the scrape if the callback that supplies a metric's value throws", async () => {
    registry.gaugeFrom("g", "G.", () => {
      throw new Error("stopped");
    });
    await assert.rejects(registry.render(), /stopped/);
  });

  it("exposes the file descriptor gauges under etcd's os_fd_* names too", async function () {
    skipIf(this, missing.proc);
    registry.collectProcessMetrics();
    const text = await registry.render();
    const gaugeOf = (name: string): number =>
      Number(new RegExp(`^${name} (\\S+)$`, "m").exec(text)?.[1] ?? Number.NaN);
    assert.ok(gaugeOf("os_fd_used") > 2);
    assert.ok(gaugeOf("os_fd_limit") >= gaugeOf("os_fd_used"));
    assert.equal(gaugeOf("os_fd_limit"), gaugeOf("process_max_fds"));
  });

  it("lists metric names in alphabetical order, and rejects a different metric with the same name", () => {
    registry.counter("b_total", "B.");
    registry.counter("a_total", "A.");
    assert.deepEqual(registry.names(), ["a_total", "b_total"]);
    assert.throws(() => registry.counter("a_total", "Other."), /two different metrics/);
    assert.throws(() => registry.gauge("a_total", "A."), /two different metrics/);
    assert.throws(
      () => registry.histogram("a_total", "A.", [1]),
      /two different metrics have the name a_total/,
    );
  });

  it("shares the series of a repeated declaration, and reads a value from the latest one", async () => {
    for (const value of [1, 2]) {
      registry.counter("a_total", "A.").value += value;
      registry.gaugeFrom("g", "G.", () => value);
    }
    assert.match(await registry.render(), /\na_total 3\n.*\ng 2\n/s);
  });

  it("gets histogram bucket bounds that double from doublingBounds()", () => {
    assert.deepEqual(doublingBounds(0.1, 4), [0.1, 0.2, 0.4, 0.8]);
    assert.deepEqual(doublingBounds(0.001, 14).at(-1), 8.192);
  });
});
