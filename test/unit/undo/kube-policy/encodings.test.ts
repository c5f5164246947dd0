import assert from "node:assert/strict";
import { keySetOf } from "../../../../src/history/index.ts";
import { hasObjectView, objectNameOf, viewObject } from "../../../../src/kubernetes/index.ts";
import { storedCbor } from "../../../support/kubernetes-cbor.ts";
import { bytes } from "../fixture.ts";
import { Cluster, DEFINITION, encrypted, PROXY, SECRET, SETTINGS } from "./cluster.ts";

const plain = JSON.stringify({ apiVersion: "v1", kind: "Secret", metadata: { uid: "1" } });
const sealed = (key: string, ciphertext = "\x80".repeat(32)) => `k8s:enc:${key}:${ciphertext}`;
const kmsV2 = (keyId: string, data = "ab") =>
  sealed("kms:v2:vault", `\n\x02${data}\x12${String.fromCharCode(keyId.length)}${keyId}\x1a\x02${data}`);
const k3s = (provider: string, time: string, ciphertext?: string) =>
  sealed(`${provider}:v1:${provider}key-2026-03-01T10:${time}`, ciphertext);

describe("An undo of a Secret's deletion", () => {
  const clusterWith = (deleted: string, later: string) =>
    new Cluster().put(SECRET, deleted).beginMistake().remove(SECRET).put("secrets/default/b", later);

  for (const [what, deleted, later] of [
    ["KMS v2 has another key ID", kmsV2("kek-1"), kmsV2("kek-2")],
    ["the key ID of KMS v2 has got a version", kmsV2("kek"), kmsV2("kek:2")],
    ["KMS v2 has replaced KMS v1", sealed("kms:v1:vault", "\0\x02abcd"), kmsV2("kek-1")],
    ["KMS v1 has another name", sealed("kms:v1:arn:a", "\0\x02abcd"), sealed("kms:v1:arn:b", "\0\x02abcd")],
    ["k3s has rotated an aescbc key within the hour", k3s("aescbc", "15:00Z"), k3s("aescbc", "15:40Z")],
    ["k3s has rotated a secretbox key", k3s("secretbox", "15:00+01:00"), k3s("secretbox", "45:00+01:00")],
    ["the provider has changed", sealed("aescbc:v1:key"), sealed("aesgcm:v1:key")],
    ["a name continues the old one", sealed("aesgcm:v1:key1"), sealed("aesgcm:v1:key10")],
    ["encryption was turned on", plain, sealed("aescbc:v1:key")],
    ["encryption was turned off", sealed("aescbc:v1:key"), plain],
  ])
    it(`restores it only on request if ${what}`, async () => {
      const cluster = clusterWith(deleted, later);
      const { isComplete, steps } = await cluster.undoDeletions();
      assert.deepEqual([isComplete, cluster.valueAt(SECRET)], [false, undefined]);
      assert.match(steps[0].remark, /--old-encryption-key/);
      await cluster.undoDeletions({ acceptsOldEncryptionKey: true });
      assert.equal(cluster.valueAt(SECRET), deleted);
    });

  const blocksAfter = (start: string) => start.padEnd(32, "\x80");
  for (const [what, deleted, later] of [
    ["KMS v2 has the same key ID", kmsV2("kek-1", "a:"), kmsV2("kek-1", "b:")],
    ["KMS v1 has the same name", sealed("kms:v1:arn:a", "\0\x02a:b:"), sealed("kms:v1:arn:a", "\0\x02c:d:")],
    [
      "ciphertexts of aescbc start like a part of a name",
      k3s("aescbc", "15:00Z", blocksAfter("a:")),
      k3s("aescbc", "15:00Z", blocksAfter("bc:")),
    ],
    [
      "a nonce of aesgcm starts like a part of a name",
      sealed("aesgcm:v1:key", "a:\x80"),
      sealed("aesgcm:v1:key"),
    ],
    [
      "a nonce of secretbox starts like one",
      sealed("secretbox:v1:key"),
      sealed("secretbox:v1:key", "a:\x80"),
    ],
  ])
    it(`restores it if ${what}`, async () => {
      const cluster = clusterWith(deleted, later);
      assert.deepEqual(
        [(await cluster.undoDeletions()).isComplete, cluster.valueAt(SECRET)],
        [true, deleted],
      );
    });

  it("compares each resource with its own writes", async () => {
    const cluster = new Cluster().create(SETTINGS).put(SECRET, encrypted("a")).beginMistake();
    cluster.remove(SETTINGS, SECRET).put("secrets/default/b", encrypted("b")).create("configmaps/default/b");
    const { keys, isComplete } = await cluster.undoDeletions();
    assert.deepEqual([keys.length, isComplete], [2, true]);
  });

  it("reads only the later writes that the user may read", async () => {
    const cluster = clusterWith(plain, sealed("aescbc:v1:key"));
    cluster.readableRanges = async () => keySetOf({ prefixes: bytes("/registry/secrets/shop/") }).ranges;
    const { isComplete } = await cluster.undoPeriod({}, { prefixes: bytes("/registry/secrets/shop/") });
    assert.equal(isComplete, true);
  });
});

describe("An undo on OpenShift", () => {
  const put = (cluster: Cluster, path: string, value: string) =>
    cluster.write(`0 kube /openshift.io/${path}=${value}`);
  const undoRemoval = (cluster: Cluster, path: string) =>
    cluster.beginMistake().write(`0 kube -/openshift.io/${path}`);
  const filter = { prefixes: bytes("/openshift.io/"), isDeletionsOnly: true };

  for (const path of [
    "oauth/clients/grafana",
    "oauth/clientauthorizations/ann:grafana",
    "registry/sdnsubnets/a",
  ])
    it(`restores the cluster-wide ${path}`, async () => {
      const cluster = undoRemoval(put(new Cluster("/kubernetes.io/"), path, plain), path);
      assert.equal((await cluster.undoPeriod({}, filter)).isComplete, true);
      assert.equal(cluster.state()[`/openshift.io/${path}`], plain);
    });

  it("keeps a Route whose encryption key was rotated", async () => {
    const cluster = put(new Cluster("/kubernetes.io/"), "routes/shop/a", encrypted("a"));
    put(undoRemoval(cluster, "routes/shop/a"), "routes/shop/b", encrypted("b", "two"));
    assert.match((await cluster.undoPeriod({}, filter)).steps[0].remark, /--old-encryption-key/);
  });
});

describe("A custom resource in CBOR", () => {
  const key = `/registry/${PROXY}`;
  const proxy = (metadata = {}, fields = {}) => ({
    apiVersion: "example.com/v1",
    kind: "Proxy",
    metadata: { ...metadata, finalizers: ["example.com/cleanup"], name: "edge", uid: "1" },
    spec: { address: "Zürich", port: 8_080, weight: 0.5 },
    ...fields,
  });

  it("gets the version from before its mark", async () => {
    const cluster = new Cluster().create(DEFINITION).put(PROXY, storedCbor(proxy())).beginMistake();
    cluster.put(PROXY, storedCbor(proxy({ deletionTimestamp: "2026" }))).remove(PROXY);
    assert.equal((await cluster.undoDeletions()).isComplete, true);
    assert.equal(cluster.valueAt(PROXY), storedCbor(proxy()));
  });

  it("is named and shown like its JSON", async () => {
    const json = Buffer.from(JSON.stringify(proxy())).toString("latin1");
    const view = await viewObject(key, json, storedCbor(proxy({}, { status: { ready: true } })));
    assert.match(view.after, /address: Zürich/);
    assert.equal(view.after, view.before);
    assert.equal(objectNameOf(key, storedCbor(proxy())), "Proxy shop/edge");
  });

  it("is distinguished from the CBOR of other programs", () => {
    assert.equal(hasObjectView(key, storedCbor({ temperature: 20 })), false);
    assert.equal(hasObjectView("manifests/edge", storedCbor(proxy())), false);
  });
});
