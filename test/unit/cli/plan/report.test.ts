import assert from "node:assert/strict";
import type { Step } from "../../../../src/cli/plan/plan.ts";
import { questionFor } from "../../../../src/cli/plan/report.ts";

const creation = (key: string, after = "k8s\0") =>
  ({ action: "create", key, modRevision: 0, before: undefined, after }) as Step;

describe("questionFor", () => {
  it("names every resource and namespace of Kubernetes, however many objects precede it", () => {
    const { action, details } = questionFor([
      ...Array.from({ length: 300 }, (_, index) => creation(`/registry/configmaps/shop/item-${index}`)),
      creation("/registry/configmaps/other/kube-root-ca.crt"),
      creation("/registry/secrets/shop/password", "k8s:enc:aescbc:v1:"),
      creation("/registry/services/specs/shop/web"),
      creation("/registry/example.com/widgets/shop/blue", '{"apiVersion":"example.com/v1"}'),
      creation("/registry/example.com/regions/north", '{"apiVersion":"example.com/v1"}'),
      creation("/registry/namespaces/shop"),
    ]);
    assert.equal(action, "create 306 keys, overwrite 0 keys and delete 0 keys");
    assert.deepEqual(details, [
      "create     configmaps in namespace other: kube-root-ca.crt",
      "create     configmaps in namespace shop: item-0 and 299 more",
      "create     namespaces: shop",
      "create     regions.example.com: north",
      "create     secrets in namespace shop: password",
      "create     services in namespace shop: web",
      "create     widgets.example.com in namespace shop: blue",
    ]);
  });

  it("shows the key and the value if another application uses /registry/", () => {
    const { details } = questionFor([creation("/registry/web/eu/host-1", "10.0.0.1")]);
    assert.deepEqual(details, ['create     /registry/web/eu/host-1: "10.0.0.1"']);
  });
});
