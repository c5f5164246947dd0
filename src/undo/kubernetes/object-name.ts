/** Names an object by its kind, namespace and name. Lists are read without values, so the key alone has to suffice. */

import type { ByteString } from "../../lib/text/byte-string.ts";
import { parseKubernetesKey } from "../kubernetes-key.ts";
import { kindOf } from "./object.ts";

/** The kinds that kube-apiserver stores. Other programs use similar keys, so a key with any other resource needs a value as proof. */
const BUILT_IN_KINDS = `APIService CertificateSigningRequest ClusterRole ClusterRoleBinding ClusterTrustBundle ConfigMap
  ControllerRevision CronJob CSIDriver CSINode CSIStorageCapacity CustomResourceDefinition DaemonSet Deployment DeviceClass
  Endpoints EndpointSlice Event FlowSchema HorizontalPodAutoscaler Ingress IngressClass IPAddress Job Lease LimitRange
  MutatingAdmissionPolicy MutatingAdmissionPolicyBinding MutatingWebhookConfiguration Namespace NetworkPolicy Node
  PersistentVolume PersistentVolumeClaim Pod PodDisruptionBudget PodTemplate PriorityClass PriorityLevelConfiguration ReplicaSet
  ReplicationController ResourceClaim ResourceClaimTemplate ResourceQuota ResourceSlice Role RoleBinding RuntimeClass Secret
  Service ServiceAccount ServiceCIDR StatefulSet StorageClass ValidatingAdmissionPolicy ValidatingAdmissionPolicyBinding
  ValidatingWebhookConfiguration VolumeAttachment VolumeAttributesClass`;

const pluralOf = (kind: string) =>
  kind.toLowerCase().replace(/ss$/, "sse").replace(/y$/, "ie").replace(/s?$/, "s");
const kindsByPlural = new Map(BUILT_IN_KINDS.split(/\s+/).map((kind) => [pluralOf(kind), kind]));

/**
 * Returns a name such as "Deployment shop/web", or undefined if the key is not known to be that of an object. If no value gives the
 * kind of a custom resource, the name starts with what kubectl accepts instead, such as `widgets.example.com`.
 */
export function objectNameOf(key: string, value?: string): ByteString | undefined {
  const object = parseKubernetesKey(key);
  if (object === undefined) return undefined;
  const { resource, namespace, name } = object;
  const kind =
    kindsByPlural.get(resource.replace(/\.api(?:extensions|registration)\.k8s\.io$/, "")) ??
    (value === undefined ? undefined : kindOf(value as ByteString));
  if (kind === undefined && value === undefined && !resource.includes(".")) return undefined;
  return `${kind ?? resource} ${namespace === undefined ? "" : `${namespace}/`}${name}` as ByteString;
}
