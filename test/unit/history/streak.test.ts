import assert from "node:assert/strict";
import {
  type Change,
  isRoutine,
  isUnchanged,
  lastChangeOf,
  overwriteCountOf,
  runIdOf,
  type StreakSource,
  streakAfter,
} from "../../../src/history/index.ts";

describe("streakAfter", () => {
  const stamp = { authorKind: 1, author: "ann", note: "", timeMs: 1_000 };
  const continuesRun = (key: string, value: string) =>
    overwriteCountOf(streakAfter({ value: "old", lease: 0n, stamp }, { key, value, lease: 0n }, stamp)) === 1;

  // Members store the result. If one of these cases has to change, the new rule needs a cluster version.
  const cases: readonly (readonly [key: string, value: string, continuesRun: boolean])[] = [
    ["/registry/configmaps/shop/a", "k8s\0", false],
    ["/registry/secrets/shop/a", "k8s:enc:aescbc:v1:", false],
    ["/registry/example.com/widgets/a", "\xd9\xd9\xf7", false],
    ["/registry/example.com/widgets/a", '{"apiVersion":"v1"}', false],
    ["/other", '{"kind":"x"}', false],
    ["/other", "k8s", false],
    ["/registry/leases/kube-system/a", "k8s\0", true],
    ["/registry/masterleases/10.0.0.1", "k8s\0", true],
    ["registry/configmaps/shop/a", "k8s\0", true],
    ["/registry/configmaps/shop/a", '{"metadata":{},"kind":"x"}', true],
    ["/registry/configmaps/shop/a", ' {"kind":"x"}', true],
    ["/registry/configmaps/shop/a", "", true],
  ];
  for (const [key, value, expected] of cases)
    it(`${expected ? "continues" : "ends"} the run of ${key} with the value ${JSON.stringify(value)}`, () =>
      assert.equal(continuesRun(key, value), expected));
});

describe("The streaks of a key with unchanged puts", () => {
  let last: StreakSource | undefined;
  let version: number;

  function put(value: string, minute: number, author = "job", lease = 0n): Change {
    const stamp = { authorKind: /^\d/.test(author) ? 3 : 1, author, note: "", timeMs: 60_000 * (minute + 1) };
    const streak = streakAfter(last, { key: "k", value, lease }, stamp);
    const lastChange = isUnchanged({ streak }) ? lastChangeOf(last!, stamp) : undefined;
    last = { value, lease, stamp, streak, lastChange };
    return { key: "k", after: { createRevision: 1, version: ++version }, stamp: {}, streak } as Change;
  }

  beforeEach(() => {
    last = undefined;
    version = 0;
  });

  it("mark a put as unchanged only if it keeps both the value and the lease", () => {
    const puts = [
      put("", 0),
      put("", 0),
      put("", 900, "ann"),
      put("", 900, "ann", 7n),
      put("b", 900, "ann", 7n),
    ];
    assert.deepEqual(puts.map(isUnchanged), [false, true, true, false, false]);
  });

  it("start a new run at each occasional change of a key that a job keeps rewriting", () => {
    const puts = Array.from({ length: 600 }, (_, minute) => put(`${Math.floor(minute / 17)}`, minute));
    const changes = puts.filter((each) => !isUnchanged(each));
    assert.equal(new Set(changes.map(runIdOf)).size, 36);
    assert.deepEqual(puts.filter(isRoutine), []);
  });

  it("continue a run across the unchanged puts of any author, and count only its real changes", () => {
    const changes = Array.from({ length: 12 }, (_, count) => {
      const change = put(`${count}`, 16 * count);
      for (let repeat = 0; repeat < count % 3; repeat++) put(`${count}`, 16 * count + 1, "ann");
      return change;
    });
    assert.deepEqual(
      changes.map(({ streak }) => overwriteCountOf(streak)),
      [...changes.keys()],
    );
    assert.equal(new Set(changes.map(runIdOf)).size, 1);
    assert.deepEqual(changes.slice(9).map(isRoutine), [false, true, true]);
  });

  it("do not join another author's change to a run when the job repeats its value", () => {
    for (let count = 0; count < 12; count++) put(`${count}`, 0);
    const puts = [put("edit", 0, "ann"), put("edit", 0), put("next", 0)];
    assert.deepEqual(
      puts.map(({ streak }) => overwriteCountOf(streak)),
      [0, 0, 0],
    );
    assert.notEqual(runIdOf(puts[0]!), runIdOf(puts[2]!));
  });

  it("make a key busy whose nameless writers take turns and repeat each other's values", () => {
    const changes = Array.from({ length: 40 }, (_, count) => {
      const change = put(`${count}`, 0, `10.0.0.${count % 2}`);
      put(`${count}`, 0, `10.0.0.${(count + 1) % 2}`);
      return change;
    });
    assert.equal(changes.findIndex(isRoutine), 30);
  });
});
