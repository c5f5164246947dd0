import assert from "node:assert/strict";
import { overwriteCountOf, streakAfter } from "../../../src/history/streak.ts";

describe("streakAfter", () => {
  const stamp = { authorKind: 1, author: "ann", note: "", timeMs: 1_000 };
  const continuesRun = (key: string, value: string) =>
    overwriteCountOf(streakAfter({ lease: 0n, stamp }, { key, value, lease: 0n }, stamp)) === 1;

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
