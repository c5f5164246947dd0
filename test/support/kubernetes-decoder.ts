/** Compares the decoder of Kubernetes' objects with kubectl, for every object that a real cluster has stored. */

import assert from "node:assert/strict";
import { type MetaStoreClient, prefix } from "../../src/client/index.ts";
import { type ApiObject, loadDecoder } from "../../src/kubernetes/object.ts";

/** The fields that only kubectl may have, after their kind. docs/operations/undo-kubernetes.md lists them. */
const ADDED_BY_API_SERVER = [
  /^\w+\.metadata\.resourceVersion$/,
  /^StatefulSet\.spec\.volumeClaimTemplates\.\d+\.(apiVersion|kind)$/,
  /^PersistentVolumeClaim\.status\.phase$/,
];

/** Yields the paths at which a decoded value (`left`) and that of kubectl differ. Null equals an absent field. */
function* differingPaths(path: string, left: unknown, right: unknown): Generator<string> {
  if (left instanceof Object && right instanceof Object && Array.isArray(left) === Array.isArray(right)) {
    for (const name of new Set([...Object.keys(left), ...Object.keys(right)]))
      yield* differingPaths(`${path}.${name}`, Reflect.get(left, name), Reflect.get(right, name));
  } else if ((left ?? null) !== (right ?? null)) {
    if (left !== undefined || !ADDED_BY_API_SERVER.some((pattern) => pattern.test(path))) yield path;
  }
}

/**
 * Asserts that no stored value is damaged or foreign, and that each readable object equals what kubectl prints.
 * @param kubectl - Runs kubectl with these arguments, and returns its output, which can have many megabytes.
 * @returns The number of compared objects of each kind.
 */
export async function assertDecoderMatchesKubectl(
  client: MetaStoreClient,
  kubectl: (args: string[]) => Promise<string>,
): Promise<Map<string, number>> {
  const decoder = await loadDecoder();
  const keysByType = new Map<string, Map<string | undefined, Buffer>>();
  for (const { key, message } of (await client.kv.range(prefix("/registry/"))).kvs) {
    // The API server keeps these for itself, and does not serve them.
    if (/^\/registry\/(ranges|masterleases|peerserverleases)\//.test(message.key)) continue;
    const stored = decoder.decode(message.value);
    if (stored.kind === "encrypted") continue;
    assert.ok(stored.kind === "object", `${key} is ${JSON.stringify(stored)}`);
    const [version, group = ""] = stored.object.apiVersion.split("/").reverse();
    const type = `${stored.object.kind}.${version}.${group}`;
    keysByType.set(type, (keysByType.get(type) ?? new Map()).set(stored.object.metadata.uid, key));
  }

  const counts = new Map<string, number>();
  const differences: string[] = [];
  for (const [type, keys] of keysByType) {
    // These two kinds are stored in a version that is no longer served, so only their metadata is comparable.
    const servedType = type.replace(/^(CustomResourceDefinition|APIService)\.v1beta1\./, "$1.v1.");
    const partOf = (object: ApiObject) => (servedType === type ? object : { metadata: object.metadata });
    const list = await kubectl([
      "get",
      servedType,
      "--all-namespaces",
      "--show-managed-fields",
      "-o",
      "json",
    ]);
    for (const served of JSON.parse(list).items as ApiObject[]) {
      const key = keys.get(served.metadata.uid);
      if (key === undefined) continue;
      // Controllers keep writing, so the store can already have a later version.
      const revision = Number(served.metadata.resourceVersion);
      let [kv] = (await client.kv.range(key)).kvs;
      if (kv?.revision !== revision) [kv] = (await client.kv.range(key, { revision })).kvs;
      const stored = decoder.decode(kv!.message.value);
      assert.ok(stored.kind === "object", `${key} is ${JSON.stringify(stored)}`);
      for (const path of differingPaths(served.kind, partOf(stored.object), partOf(served)))
        differences.push(`${key}: ${path}`);
      counts.set(served.kind, (counts.get(served.kind) ?? 0) + 1);
    }
  }
  assert.deepEqual(differences, []);
  assert.ok(counts.has("Namespace"), "no namespace was compared");
  return counts;
}
