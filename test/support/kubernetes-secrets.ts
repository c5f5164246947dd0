/** Secrets in each form in which Kubernetes and Helm store them, and a search for their passwords. */

import assert from "node:assert/strict";
import { gzipSync } from "node:zlib";
import type { ByteString } from "../../src/lib/bytes.ts";
import { stored, storedData } from "./kubernetes-protobuf.ts";

/** Encodes maps and short strings as kube-apiserver does. */
function cbor(item: string | object): string {
  if (typeof item === "string") return String.fromCharCode(0x40 + item.length) + item;
  const entries = Object.entries(item);
  return String.fromCharCode(0xa0 + entries.length) + entries.flat().map(cbor).join("");
}

/** Returns keys with their values. `password` must start with "hunter". */
export function secretsWith(password: string): [key: string, value: ByteString][] {
  const metadata = { name: "db", namespace: "shop", uid: "1" };
  const secret = { apiVersion: "v1", data: { password: btoa(password) }, kind: "Secret", metadata };
  const applied = { "kubectl.kubernetes.io/last-applied-configuration": JSON.stringify(secret) };
  const record = "sh.helm.release.v1.shop.v1";
  const release = gzipSync(JSON.stringify(secret)).toString("base64");
  const yaml = `apiVersion: v1\nkind: Secret\nmetadata:\n  name: db\nstringData:\n  password: ${password}\n`;
  const list = {
    apiVersion: "v1",
    kind: "SecretList",
    metadata: {},
    items: [{ metadata, data: secret.data }],
  };
  return Object.entries({
    "/registry/secrets/shop/protobuf": storedData("Secret", { password }),
    "/registry/secrets/shop/applied": storedData("Secret", {}, applied),
    "/registry/secrets/shop/json": JSON.stringify(secret),
    "/registry/secrets/shop/cbor": `\xd9\xd9\xf7${cbor(secret)}`,
    [`/registry/secrets/shop/${record}`]: storedData("Secret", { release }),
    [`/registry/configmaps/shop/${record}`]: stored("v1", "ConfigMap", {
      1: { 1: record, 3: "shop", 5: "2" },
      2: [{ 1: "release", 2: release }],
    }),
    "/registry/configmaps/shop/quoting": storedData("ConfigMap", { manifest: JSON.stringify(secret) }),
    "/copies/compact": JSON.stringify(secret),
    "/copies/indented": JSON.stringify(secret, undefined, 2),
    "/copies/list": JSON.stringify(list),
    "/copies/yaml": yaml,
    "/copies/yaml-documents": `kind: Service\n---\nitems:\n- ${yaml.replaceAll("\n", "\n  ")}`,
    "/registry/configmaps/shop/quoting-yaml": storedData("ConfigMap", { manifest: yaml }),
  }) as [string, ByteString][];
}

/** Asserts that a text has no password and no release of Helm, also in up to two layers of base64. */
export function assertNoPassword(text: string, layers = 2): void {
  assert.doesNotMatch(text, /hunter|H4sI/);
  if (layers === 0) return;
  for (const encoded of text.match(/[\w+/]{8,}/g) ?? [])
    assertNoPassword(Buffer.from(encoded, "base64").toString("latin1"), layers - 1);
}
