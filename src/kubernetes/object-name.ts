/** Names an object by its kind, namespace and name. */

import type { ByteString } from "../lib/text/byte-string.ts";
import { kindsByPlural, parseKubernetesKey } from "./key.ts";
import { kindOf } from "./object.ts";

/**
 * Returns a name such as "Deployment shop/web" for a value of Kubernetes, or undefined if its key has no name. The name of an
 * unreadable custom resource starts with what kubectl accepts in place of the kind, such as `widgets.example.com`.
 */
export function objectNameOf(key: string, value = ""): ByteString | undefined {
  const object = parseKubernetesKey(key, value);
  if (object === undefined) return undefined;
  const { resource, namespace, name } = object;
  const kind =
    kindsByPlural.get(resource.replace(/\.api(?:extensions|registration)\.k8s\.io$/, "")) ??
    kindOf(value as ByteString);
  return `${kind ?? resource} ${namespace === undefined ? "" : `${namespace}/`}${name}` as ByteString;
}
