/** Parses the keys under which kube-apiserver stores its objects. No other module knows their layout. */

export const KUBERNETES_PREFIX = "/registry/";
export const NAMESPACES_PREFIX = `${KUBERNETES_PREFIX}namespaces/`;
/** The key that kube-apiserver writes before each compaction. */
const COMPACTION_KEY = "compact_rev_key";

/**
 * The resource, any namespace, and the name. The resource has two segments if it starts with an API group, which always has a dot,
 * and for Services and Endpoints. A name has no slash, so the number of the remaining segments shows whether there is a namespace.
 */
const KEY =
  /^\/registry\/(?:([^/.]+\.[^/]+)\/([^/]+)|(services\/(?:specs|endpoints)|(?!services\/)[^/.]+))\/(?:([^/]+)\/)?([^/]+)$/;

/** The resources that kubectl names differently than their keys do. */
const resources = new Map([
  ["services/specs", "services"],
  ["services/endpoints", "endpoints"],
  ["minions", "nodes"],
  ["controllers", "replicationcontrollers"],
  ["ingress", "ingresses"],
]);

/** The resources that Kubernetes writes all the time, whatever its users do. */
const routineResources = new Set(["leases", "events", "masterleases"]);

export interface KubernetesObject {
  /** The name that kubectl uses, such as `services` or `widgets.example.com`. */
  readonly resource: string;
  readonly namespace?: string;
  readonly name: string;
}

/** Returns undefined if the key does not have the form of an object's key. */
export function parseKubernetesKey(key: string): KubernetesObject | undefined {
  const [, group, plural, builtIn = "", namespace, name] = KEY.exec(key) ?? [];
  if (name === undefined) return undefined;
  const resource = group === undefined ? (resources.get(builtIn) ?? builtIn) : `${plural}.${group}`;
  return { resource, ...(namespace !== undefined && { namespace }), name };
}

/** Returns the namespace that contains the object of a key, or that is that object. */
export function namespaceOfKey(key: string): string | undefined {
  const object = parseKubernetesKey(key);
  return object?.resource === "namespaces" ? object.name : object?.namespace;
}

/** Returns the word by which a user asks for a key that Kubernetes writes all the time, or undefined for any other key. */
export function routineNameOf(key: string): string | undefined {
  const name = key === COMPACTION_KEY ? key : parseKubernetesKey(key)?.resource;
  return name === COMPACTION_KEY || routineResources.has(name ?? "") ? name : undefined;
}

/** Returns whether Kubernetes writes a key all the time, and none of the user's prefixes and patterns asks for such keys. */
export function isUnwantedRoutine(key: string, patterns: readonly string[] = []): boolean {
  const name = routineNameOf(key);
  return name !== undefined && !patterns.some((pattern) => pattern.split(/[/*]/).includes(name));
}

/**
 * Returns whether undoing the deletion of a namespace restores a key. The containers of a pod are gone, so its controller has to
 * create a new one. A Lease would name a holder that no longer runs, and the next holder would have to wait for it to expire.
 */
export function isRestoredWithNamespace(key: string, namespace: string): boolean {
  return namespaceOfKey(key) === namespace && !isNeverRestored(key);
}

/** Returns true if {@link isRestoredWithNamespace} is false for every key that has a prefix. */
export function isOutsideNamespace(prefix: string, namespace: string): boolean {
  if (!prefix.startsWith(KUBERNETES_PREFIX)) return !KUBERNETES_PREFIX.startsWith(prefix);
  // The letter completes the prefix to a key. It changes only the name, unless the prefix is too short to have a resource.
  const object = parseKubernetesKey(`${prefix}x`);
  const hasOtherNamespace = object?.namespace !== undefined && object.namespace !== namespace;
  return hasOtherNamespace || object?.resource === "nodes" || isNeverRestored(`${prefix}x`);
}

/** Returns whether a key is that of an object which can come back, unlike a pod, an event or a lease. */
export function isRestorableObject(key: string): boolean {
  return parseKubernetesKey(key) !== undefined && !isNeverRestored(key);
}

function isNeverRestored(key: string): boolean {
  return parseKubernetesKey(key)?.resource === "pods" || routineNameOf(key) !== undefined;
}

/** The start of a value in protobuf, encrypted, or in JSON. */
const VALUE_START = /^(?:k8s|\{"(?:apiVersion|kind)")/;

/** Returns whether a key holds an object that a person may have changed, under any prefix. Leases are only renewed. */
export function isKubernetesObject(key: string, value: string): boolean {
  return key.startsWith("/") && VALUE_START.test(value) && !/\/(?:master)?leases\//.test(key);
}
