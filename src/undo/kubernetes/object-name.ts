/** Names an object by its kind, namespace and name. Lists are read without values, so the key alone has to suffice. */

import type { ByteString } from "../../lib/text/byte-string.ts";
import { kindsByPlural, parseKubernetesKey } from "./key.ts";
import { kindOf } from "./object.ts";

/**
 * Returns a name such as "Deployment shop/web", or undefined if the key is not known to be that of an object. If no value gives the
 * kind of a custom resource, the name starts with what kubectl accepts instead, such as `widgets.example.com`.
 */
export function objectNameOf(key: string, value?: string): ByteString | undefined {
  const object = parseKubernetesKey(key, value);
  if (object === undefined) return undefined;
  const { resource, namespace, name } = object;
  const kind =
    kindsByPlural.get(resource.replace(/\.api(?:extensions|registration)\.k8s\.io$/, "")) ??
    (value === undefined ? undefined : kindOf(value as ByteString));
  if (kind === undefined && value === undefined && !resource.includes(".")) return undefined;
  return `${kind ?? resource} ${namespace === undefined ? "" : `${namespace}/`}${name}` as ByteString;
}
