import assert from "node:assert/strict";
import { objectNameOf, viewObject } from "../../../src/kubernetes/index.ts";
import { stored, storedData } from "../../support/kubernetes-protobuf.ts";

const KEY = "/registry/secrets/shop/db";
const LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration";
const json = (kind: string, fields: object, metadata = {}) =>
  JSON.stringify({ apiVersion: "v1", kind, metadata: { name: "db", uid: "1", ...metadata }, ...fields });

/** Returns the lines that only the second version has, and asserts that neither version shows a password. */
async function newLines(before: string | undefined, after: string): Promise<string[]> {
  const view = await viewObject(KEY, before, after);
  assert.ok(view);
  assert.doesNotMatch(JSON.stringify(view), new RegExp(`hunter|${btoa("hunter")}`));
  return view.after
    .split("\n")
    .flatMap((line) => (view.before.split("\n").includes(line) ? [] : line.trim()));
}

describe("viewObject", () => {
  it("shows which entries and annotations of a Secret have changed, but no value", async () => {
    const secret = (password: string, more = {}) =>
      storedData(
        "Secret",
        { user: "hunter", password, ...more },
        { [LAST_APPLIED]: password, copy: password },
      );
    assert.deepEqual(await newLines(secret("hunter1"), secret("hunter2", { token: "hunter3" })), [
      "copy: (hidden, changed)",
      "password: (hidden, changed)",
      "token: (hidden)",
    ]);
  });

  it("masks a Secret that is stored as JSON, embedded in another object, or quoted in its annotation", async () => {
    const secret = json("Secret", { stringData: { password: "hunter1" } });
    const embedding = json("Widget", { spec: { manifests: [JSON.parse(secret)] } });
    for (const value of [secret, embedding, json("Widget", {}, { annotations: { password: secret } })])
      assert.ok((await newLines(undefined, value)).includes("password: (hidden)"));
  });

  it("says so if only the status and managed metadata differ", async () => {
    const metadata = { generation: 2, managedFields: [{}], annotations: { [LAST_APPLIED]: "{}" } };
    const view = await viewObject(
      KEY,
      json("Widget", {}),
      json("Widget", { status: { ready: 1 } }, metadata),
    );
    assert.equal(view?.note, "Only the status or managed metadata differs.");
  });

  it("shows that an unknown field has changed, even if its size has not", async () => {
    const value = (text: string) => stored("v1", "ConfigMap", { 1: {}, 90: text, 91: 5 });
    assert.deepEqual(await newLines(value("hunter1"), value("hunter2")), [
      "unknown field 90: (7 bytes, changed)",
    ]);
  });

  it("describes encrypted, damaged and foreign versions without their bytes", async () => {
    const secret = storedData("Secret", { password: "hunter1" });
    assert.deepEqual(await newLines("k8s:enc:aescbc:v1:key1:a", "k8s:enc:aescbc:v1:key1:b"), [
      '# encrypted with the aescbc key "key1" (24 bytes, changed)',
    ]);
    assert.deepEqual(await newLines(secret, secret.slice(0, -1)), [
      `# damaged: a field is truncated (${secret.length - 1} bytes)`,
    ]);
    assert.deepEqual(await newLines(secret, "hunter"), ["# not a Kubernetes object (6 bytes)"]);
  });

  it("leaves the values of other programs alone", async () => {
    assert.equal(await viewObject("config/manifest", undefined, json("Widget", {})), undefined);
    assert.equal(await viewObject("/registry/pets/eu/tom", '{"kind":"cat"}', '{"kind":"dog"'), undefined);
  });
});

describe("objectNameOf", () => {
  for (const [path, name] of Object.entries({
    "minions/n1": "Node n1",
    "services/endpoints/shop/web": "Endpoints shop/web",
    "ingress/shop/web": "Ingress shop/web",
    "networkpolicies/shop/web": "NetworkPolicy shop/web",
    "apiextensions.k8s.io/customresourcedefinitions/widgets.example.com":
      "CustomResourceDefinition widgets.example.com",
    "serving.knative.dev/services/shop/web": "services.serving.knative.dev shop/web",
  }))
    it(`returns ${name} for the encrypted /registry/${path}`, () =>
      assert.equal(objectNameOf(`/registry/${path}`, "k8s:enc:aescbc:v1:k:"), name));
});
