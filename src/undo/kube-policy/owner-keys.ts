/** Finds the keys of owners. An owner reference has a kind, but a key has the resource, which only the kind's definition names. */

import type { UndoStore } from "../../history/index.ts";
import {
  builtInOwnerKeysOf,
  DEFINITIONS,
  type Decoder,
  keyOf,
  type Location,
} from "../../kubernetes/index.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import { readVersions } from "../../plan/index.ts";
import { ownersOf, stateOf, textAt } from "../change-sets/cascades/object-state.ts";
import type { Candidate } from "./object-rules.ts";

type Owner = ReturnType<typeof ownersOf>[number];

/** Returns the keys that the owner of an object can have. */
export type OwnerKeys = (dependent: Location, owner: Owner) => ByteString[];

/** Reads the stored CustomResourceDefinitions of the API groups of some objects' owners. */
export async function readOwnerKeys(
  store: UndoStore,
  decoder: Decoder,
  dependents: readonly Candidate[],
): Promise<OwnerKeys> {
  const resources = new Map<string, string>();
  for (const [prefix, objects] of Map.groupBy(dependents, ({ location }) => location.prefix)) {
    // The group of a definition always has a dot.
    const groups = new Set(
      objects.flatMap(({ wanted }) => ownersOf(wanted).map(groupOf)).filter((group) => group.includes(".")),
    );
    if (groups.size === 0) continue;
    const folder = keyOf({ prefix, resource: DEFINITIONS, name: "" });
    const definitions = (await store.listKeys(folder))
      .map((key) => ({
        key,
        resource: key.slice(folder.length),
        group: key.slice(key.indexOf(".", folder.length) + 1),
      }))
      .filter(({ group }) => groups.has(group));
    const versions = await readVersions(store, definitions);
    for (const [index, { resource, group }] of definitions.entries())
      resources.set(
        `${prefix}${group}/${textAt(stateOf(decoder, versions[index]), "spec.names.kind")}`,
        resource,
      );
  }
  return (dependent, owner) => {
    const [group, kind, name] = [groupOf(owner), `${owner.kind}`, `${owner.name}`];
    const resource = resources.get(`${dependent.prefix}${group}/${kind}`);
    return resource === undefined
      ? builtInOwnerKeysOf(dependent, { group, kind, name })
      : [dependent.namespace, undefined].map((namespace) =>
          keyOf({ ...dependent, resource, namespace, name }),
        );
  };
}

function groupOf({ apiVersion }: Owner): string {
  return `${apiVersion}`.split("/")[0] ?? "";
}
