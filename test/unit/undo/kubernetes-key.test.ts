import assert from "node:assert/strict";
import {
  isOutsideNamespace,
  isRestoredWithNamespace,
  parseKubernetesKey,
} from "../../../src/undo/kubernetes-key.ts";

describe("parseKubernetesKey", () => {
  const rows: [key: string, resourceNamespaceName: string | undefined][] = [
    ["/registry/configmaps/shop/kube-root-ca.crt", "configmaps shop kube-root-ca.crt"],
    ["/registry/namespaces/shop", "namespaces - shop"],
    ["/registry/minions/node.example.com", "nodes - node.example.com"],
    ["/registry/services/specs/shop/web", "services shop web"],
    ["/registry/services/endpoints/specs/web", "endpoints specs web"],
    ["/registry/example.com/widgets/shop/blue", "widgets.example.com shop blue"],
    ["/registry/example.com/regions/shop", "regions.example.com - shop"],
    ["/registry/serving.knative.dev/services/specs/web", "services.serving.knative.dev specs web"],
    ["/registry/example.com/widgets", undefined],
    ["/registry/services/web/10.0.0.1", undefined],
    ["/registry/configmaps/a/b/c", undefined],
    ["/registry/health", undefined],
    ["/other/configmaps/shop/a", undefined],
  ];
  for (const [key, expected] of rows)
    it(`reads ${key} as ${expected ?? "no object"}`, () => {
      const object = parseKubernetesKey(key);
      assert.equal(object && `${object.resource} ${object.namespace ?? "-"} ${object.name}`, expected);
    });
});

describe("isRestoredWithNamespace", () => {
  const rows: [namespace: string, key: string, isRestored: boolean][] = [
    ["shop", "/registry/namespaces/shop", true],
    ["shop", "/registry/secrets/shop/a", true],
    ["shop", "/registry/example.com/pods/shop/a", true],
    ["shop", "/registry/example.com/namespaces/shop", false],
    ["shop", "/registry/namespaces/shop-staging", false],
    ["shop", "/registry/configmaps/other/shop", false],
    ["shop", "/registry/example.com/regions/shop", false],
    ["shop", "/registry/pods/shop/a", false],
    ["shop", "/registry/events/shop/a", false],
    ["shop", "/registry/leases/shop/a", false],
    ["specs", "/registry/services/specs/specs/web", true],
    ["specs", "/registry/services/specs/shop/web", false],
    ["endpoints", "/registry/services/endpoints/shop/web", false],
    ["widgets", "/registry/example.com/widgets/widgets/blue", true],
    ["widgets", "/registry/example.com/widgets/shop/blue", false],
    ["regions", "/registry/example.com/regions/north", false],
    ["pods", "/registry/secrets/pods/a", true],
  ];
  for (const [namespace, key, expected] of rows)
    it(`${expected ? "restores" : "leaves out"} ${key} for the namespace ${namespace}`, () =>
      assert.equal(isRestoredWithNamespace(key, namespace), expected));
});

describe("isOutsideNamespace", () => {
  const outside = [
    "/registry/leases/",
    "/registry/events/",
    "/registry/pods/shop/",
    "/registry/masterleases/",
    "/registry/minions/",
    "/registry/secrets/other/",
    "locks/",
  ];
  const overlapping = [
    "/",
    "/registry/",
    "/registry/events",
    "/registry/secrets/",
    "/registry/secrets/sh",
    "/registry/namespaces/",
    "/registry/services/specs/",
    "/registry/example.com/widgets/",
  ];
  for (const prefix of [...outside, ...overlapping])
    it(`finds that ${prefix} ${outside.includes(prefix) ? "has no" : "may have"} keys of the namespace shop`, () =>
      assert.equal(isOutsideNamespace(prefix, "shop"), outside.includes(prefix)));
});
