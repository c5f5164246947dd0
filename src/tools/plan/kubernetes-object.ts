/** Names the Kubernetes object that a step writes. The names come from the key, and no value is decoded. */

import { toBytes } from "../../lib/bytes.ts";
import type { Step } from "../../undo/index.ts";
import { isKubernetesObject, type KubernetesObject, parseKubernetesKey } from "../../undo/index.ts";
import { keyText } from "../cli/output/escape.ts";

export function kubernetesObjectOf({ key, before, after }: Step): KubernetesObject | undefined {
  return isKubernetesObject(key, after ?? before ?? "")
    ? parseKubernetesKey(keyText(toBytes(key)))
    : undefined;
}
