import assert from "node:assert/strict";
import { holdsObject, parseKubernetesKey } from "../../../src/kubernetes/key.ts";
import type { ByteString } from "../../../src/lib/bytes.ts";
import { keysOfCluster } from "../../../src/undo/change-sets/cascades/cascades.ts";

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
    ["/openshift.io/oauth/clients/grafana", "oauthclients - grafana"],
    ["/openshift.io/oauth/accesstokens/sha256~a", "oauthaccesstokens - sha256~a"],
    ["/openshift.io/useridentities/github:ann", "identities - github:ann"],
    ["/openshift.io/registry/egressnetworkpolicy/shop/a", "egressnetworkpolicies shop a"],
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

describe("holdsObject", () => {
  const stored = '{"apiVersion":"example.com/v1","kind":"Widget","metadata":{"uid":"1"}}';
  const rows: [what: string, key: string, value: string, isObject: boolean][] = [
    ["a custom resource", "/registry/example.com/widgets/shop/a", stored, true],
    ["a kind of OpenShift", "/openshift.io/routes/shop/a", "k8s\0", true],
    ["an encrypted Secret under a long prefix", "/clusters/a/secrets/shop/a", "k8s:enc:aescbc:v1:k:", true],
    [
      "a manifest",
      "/registry/configmaps/shop/a",
      '{"apiVersion":"v1","kind":"ConfigMap","metadata":{}}',
      false,
    ],
    ["a host name", "/registry/hosts/web", "k8s-node-1", false],
    ["an object of Calico", "/calico/resources/v3/projectcalico.org/ippools/a", stored, false],
  ];
  for (const [what, key, value, expected] of rows)
    it(`${expected ? "accepts" : "rejects"} ${what}`, () => assert.equal(holdsObject(key, value), expected));
});

describe("keysOfCluster", () => {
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
      assert.equal(
        keysOfCluster("/registry/" as ByteString, "shop").leavesOut(prefix as ByteString),
        outside.includes(prefix),
      ));
});
