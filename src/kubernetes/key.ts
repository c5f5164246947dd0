/** Parses and builds the keys under which kube-apiserver stores its objects. No other module knows their layout. */

import type { ByteString } from "../lib/text/byte-string.ts";

/** The `--etcd-prefix` of Kubernetes, and that of OpenShift. */
export const USUAL_PREFIXES = ["/registry/", "/kubernetes.io/"] as ByteString[];
/** OpenShift keeps its own kinds here, and their namespaces under `/kubernetes.io/`. */
const OPENSHIFT_PREFIX = "/openshift.io/" as ByteString;
/** Calico stores objects of the same form in etcd, without an API server. */
const CALICO_PREFIX = "/calico/";
/** A group and a name usually have at most 253 bytes each. The limit bounds the texts that are built from the parts of a key. */
const KEY_BYTES_MAX = 2_048;
/** The key that kube-apiserver writes before each compaction. */
export const COMPACTION_KEY = "compact_rev_key";
export const DEFINITIONS = "customresourcedefinitions.apiextensions.k8s.io";
const HELM_RECORD = /^(.+\/sh\.helm\.release\.v1\.[^/]+\.v)(\d+)$/;

/** The kinds that kube-apiserver stores. */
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
export const kindsByPlural = new Map(BUILT_IN_KINDS.split(/\s+/).map((kind) => [pluralOf(kind), kind]));

/**
 * Returns the pattern for the prefix, the resource, any namespace, and the name. The resource has two segments if it starts with an
 * API group, which always has a dot, for Services and Endpoints, and for some of OpenShift's. A name has no slash, so the number of
 * the remaining segments shows whether there is a namespace.
 */
const keyPattern = (prefix: string, builtIn: string) =>
  new RegExp(
    `^(${prefix})(?:([^/.]+\\.[^/]+)/([^/]+)|(services/(?:specs|endpoints)|${builtIn}))/(?:([^/]+)/)?([^/]+)$`,
  );

/** The folders of OpenShift's resources that are not named after them. Since OpenShift 4, those in `registry/` are custom resources. */
const openShiftFolders = new Map([
  ["oauthaccesstokens", "oauth/accesstokens"],
  ["oauthauthorizetokens", "oauth/authorizetokens"],
  ["oauthclientauthorizations", "oauth/clientauthorizations"],
  ["oauthclients", "oauth/clients"],
  ["identities", "useridentities"],
  ["clusternetworks", "registry/sdnnetworks"],
  ["egressnetworkpolicies", "registry/egressnetworkpolicy"],
  ["hostsubnets", "registry/sdnsubnets"],
  ["netnamespaces", "registry/sdnnetnamespaces"],
]);
const USUAL_KEY = keyPattern(
  "/(?:registry|kubernetes\\.io|openshift\\.io)/",
  [...openShiftFolders.values(), "(?!services/)[^/.]+"].join("|"),
);

/** The folders of the resources that kubectl names differently than their keys do. */
const folders = new Map([
  ["services", "services/specs"],
  ["endpoints", "services/endpoints"],
  ["nodes", "minions"],
  ["replicationcontrollers", "controllers"],
  ["ingresses", "ingress"],
  ...openShiftFolders,
]);
const resources = new Map([...folders].map(([resource, folder]) => [folder, resource]));
/** Any other prefix ends where a built-in resource or an API group begins. */
const OTHER_KEY = keyPattern(
  "/(?:[^/]+/)+?",
  [...kindsByPlural.keys(), "masterleases", "ranges"]
    .map((resource) => folders.get(resource) ?? resource)
    .join("|"),
);

/** The resources that Kubernetes writes all the time, whatever its users do. */
const routineResources = new Set(["leases", "events", "masterleases"]);
/** The resources that describe running processes, and the allocations that kube-apiserver repairs by itself. */
const transientResources = new Set([
  ...routineResources,
  "pods",
  "ipaddresses",
  "ranges",
  "volumeattachments",
]);

export interface KubernetesObject {
  /** The name that kubectl uses, such as `services` or `widgets.example.com`. */
  readonly resource: string;
  readonly namespace?: string | undefined;
  readonly name: string;
}

export interface Location extends KubernetesObject {
  /** The start of the keys of the object's cluster. */
  readonly prefix: ByteString;
}

/** Returns undefined if the key does not have the form of an object's key. Other programs can use that form too. */
export function locate(key: string): Location | undefined {
  if (!key.startsWith("/") || key.length > KEY_BYTES_MAX || key.startsWith(CALICO_PREFIX)) return undefined;
  const [, start, group, plural, builtIn = "", namespace, name] =
    USUAL_KEY.exec(key) ?? OTHER_KEY.exec(key) ?? [];
  if (name === undefined) return undefined;
  const resource = group === undefined ? (resources.get(builtIn) ?? builtIn) : `${plural}.${group}`;
  const prefix = (start === OPENSHIFT_PREFIX ? USUAL_PREFIXES[1] : start) as ByteString;
  return { prefix, resource, ...(namespace !== undefined && { namespace }), name };
}

/** Returns the object to display for a key. Under an unusual prefix, only the value proves that the key has one. */
export function parseKubernetesKey(key: string, value?: string): KubernetesObject | undefined {
  const location = locate(key);
  if (location === undefined || !(USUAL_PREFIXES.includes(location.prefix) || holdsObject(key, value)))
    return undefined;
  const { prefix, ...object } = location;
  return object;
}

/** With an empty name, this returns the start of the keys of a resource. */
export function keyOf({ prefix, resource, namespace, name }: Location): ByteString {
  const folder = folders.get(resource) ?? resource.replace(/^([^.]+)\.(.+)$/, "$2/$1");
  return `${prefix}${folder}/${namespace === undefined ? "" : `${namespace}/`}${name}` as ByteString;
}

/** Returns the start of the keys of an object's resource. Unlike a location, a key shows which prefix of OpenShift has them. */
export function folderOfKey(key: ByteString): ByteString | undefined {
  const { namespace, name } = locate(key) ?? {};
  if (name === undefined) return undefined;
  return key.slice(0, -(namespace === undefined ? name : `${namespace}/${name}`).length) as ByteString;
}

export function keyOfNamespace(prefix: ByteString, name: string): ByteString {
  return keyOf({ prefix, resource: "namespaces", name });
}

/** Returns all prefixes under which a cluster has objects. */
export function prefixesOfCluster(prefix: ByteString): ByteString[] {
  return prefix === USUAL_PREFIXES[1] ? [prefix, OPENSHIFT_PREFIX] : [prefix];
}

export function isSameNamespace(left: Location, right: Location): boolean {
  return left.prefix === right.prefix && left.namespace === right.namespace;
}

export function isCustomResource(resource: string): boolean {
  return resource.includes(".") && !/\.api(?:extensions|registration)\.k8s\.io$/.test(resource);
}

/** Returns the keys of the Namespace and of the CustomResourceDefinition without which an object cannot exist. */
export function containerKeysOf({ prefix, resource, namespace }: Location): ByteString[] {
  return [
    ...(namespace === undefined ? [] : [keyOfNamespace(prefix, namespace)]),
    ...(isCustomResource(resource) ? [keyOf({ prefix, resource: DEFINITIONS, name: resource })] : []),
  ];
}

/** Returns the keys that the owner of an object can have if no CustomResourceDefinition defines its kind. A reference has no scope. */
export function builtInOwnerKeysOf(
  dependent: Location,
  { group, kind, name }: Readonly<Record<"group" | "kind" | "name", string>>,
): ByteString[] {
  const plural = pluralOf(kind);
  const names = group.includes(".") ? [`${plural}.${group}`, plural] : [plural];
  return prefixesOfCluster(dependent.prefix).flatMap((prefix) =>
    names.flatMap((resource) =>
      [dependent.namespace, undefined].map((namespace) => keyOf({ prefix, resource, namespace, name })),
    ),
  );
}

/** Returns the start of the keys of all records of a Helm release and the number of this record, or undefined for any other key. */
export function releaseRecordOf(
  key: string,
): { readonly release: ByteString; readonly number: number } | undefined {
  const [, release, number] = HELM_RECORD.exec(key) ?? [];
  return release === undefined ? undefined : { release: release as ByteString, number: Number(number) };
}

/** Returns whether undo never writes the objects of a resource. */
export function isTransient(resource = ""): boolean {
  return transientResources.has(resource);
}

/** Returns the word by which a user asks for a key that Kubernetes writes all the time, or undefined for any other key. */
export function routineNameOf(key: string): string | undefined {
  if (key === COMPACTION_KEY) return key;
  const [resource = "", namespace] = (key.startsWith("/") && USUAL_KEY.exec(key)?.slice(4)) || [];
  const hasLayout = namespace !== undefined || resource === "masterleases";
  return hasLayout && routineResources.has(resource) ? resource : undefined;
}

/** Returns whether one of the user's prefixes and patterns has a word as a segment. */
export function isNamedIn(patterns: readonly string[], word: string): boolean {
  return patterns.some((pattern) => pattern.split(/[/*]/).includes(word));
}

/** Returns whether Kubernetes writes a key all the time, and none of the user's prefixes and patterns asks for such keys. */
export function isUnwantedRoutine(key: string, patterns: readonly string[] = []): boolean {
  const name = routineNameOf(key);
  return name !== undefined && !isNamedIn(patterns, name);
}

/** Applies {@link isUnwantedRoutine} to the folder of a resource or of one of its namespaces. */
export function isUnwantedRoutinePrefix(prefix: string, patterns: readonly string[]): boolean {
  return ["name", "namespace/name"].some((rest) => isUnwantedRoutine(prefix + rest, patterns));
}

/** The start of a value in protobuf, or of an encrypted one. */
const BINARY_START = /^k8s(?:\0|:enc:)/;
/** The tag with which Kubernetes starts CBOR. */
export const CBOR_START = "\xd9\xd9\xf7";

/** Returns whether a value starts like JSON or CBOR, which other programs store too. */
export function isSelfDescribing(value: string): boolean {
  return value.startsWith("{") || value.startsWith(CBOR_START);
}

/** Searches compact JSON or CBOR for a field without decoding it. @param opening - The character that starts its value in JSON. */
export function hasField(value: string, name: string, opening = '"'): boolean {
  if (!value.startsWith(CBOR_START)) return value.startsWith('{"') && value.includes(`"${name}":${opening}`);
  // A short name follows one byte with its length and its type, which is bytes or text.
  return [0x40, 0x60].some((type) => value.includes(String.fromCharCode(type + name.length) + name));
}

/** Returns whether kube-apiserver has stored a value. A manifest that another program stores has no UID. This needs no table. */
export function holdsObject(key: string, value = ""): boolean {
  if (!key.startsWith("/")) return false;
  const isObject = BINARY_START.test(value) || (hasField(value, "apiVersion") && hasField(value, "uid"));
  return (isObject || hasUnknownEncoding(key, value)) && locate(key) !== undefined;
}

/** A control character other than white space. */
const CONTROL = /[^\t-\r -\xff]/;

/** Returns whether a binary value has a usual prefix. A later Kubernetes, or a proxy that encrypts, may have written it. */
function hasUnknownEncoding(key: string, value: string): boolean {
  if (!USUAL_KEY.test(key) || value.startsWith(CBOR_START)) return false;
  if (CONTROL.test(value)) return true;
  const decode = () => new TextDecoder().decode(Uint8Array.from(value, (byte) => byte.charCodeAt(0)));
  return /[\x80-\xff]/.test(value) && decode().includes("\ufffd");
}

/** The start of a value in protobuf, encrypted, in CBOR or in JSON. */
const VALUE_START = /^(?:k8s|\xd9\xd9\xf7|\{"(?:apiVersion|kind)")/;

/** Returns whether a key holds an object that a person may have changed, under any prefix. Leases are only renewed. */
export function isKubernetesObject(key: string, value: string): boolean {
  const isObject = VALUE_START.test(value) || hasUnknownEncoding(key, value);
  return key.startsWith("/") && isObject && !/\/(?:master)?leases\//.test(key);
}
