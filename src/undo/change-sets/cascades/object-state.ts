/** Interprets one version of an object: its identity, whether its deletion has begun, and whether a controller maintains it. */

import {
  type Change,
  type HistoryStore,
  type KeySetQuery,
  type MissingHandlers,
  NO_LEASE,
  readChanges,
  type Version,
} from "../../../history/index.ts";
import {
  type ApiObject,
  type Decoder,
  holdsObject,
  isCustomResource,
  isJsonObject,
  type Json,
  type Location,
  loadDecoder,
  locate,
  USUAL_PREFIXES,
  withoutStatus,
} from "../../../kubernetes/index.ts";
import type { ByteString } from "../../../lib/text/byte-string.ts";

/** The resources whose owned objects a controller creates, changes and removes in normal operation. */
const derivedResources = new Set(["replicasets", "controllerrevisions", "endpointslices", "jobs", "pods"]);
/** The objects that Kubernetes creates by itself, as `RESOURCE/NAME`. */
const automaticObjects = new Set([
  "serviceaccounts/default",
  "configmaps/kube-root-ca.crt",
  "services/kubernetes",
  "endpoints/kubernetes",
  "endpointslices/kubernetes",
]);
const workloads = new Set([
  "deployments",
  "replicasets",
  "statefulsets",
  "daemonsets",
  "jobs",
  "cronjobs",
  "replicationcontrollers",
]);
const AUTOMATIC_API_SERVICE = "kube-aggregator.kubernetes.io/automanaged";
const ROLLOUT_COUNTER = "deployment.kubernetes.io/revision";

/** A version, with its object unless the value is encrypted or erased, or cannot be decoded. */
export interface State extends Version {
  readonly object?: ApiObject | undefined;
  /** The provider and the name of the key, if the value is encrypted. */
  readonly encryptionKey?: string | undefined;
}

export interface ObjectChange extends Change {
  readonly location: Location;
  readonly before: State | undefined;
  readonly after: State | undefined;
}

export function stateOf(decoder: Decoder, version: Version | undefined): State | undefined {
  if (version === undefined) return undefined;
  const stored = decoder.decode(version.value);
  if (stored.kind === "encrypted")
    return { ...version, encryptionKey: `${stored.provider}:${stored.keyName}` };
  if (stored.kind !== "object") return version;
  // The managed fields are often most of an object, and no rule reads them.
  const { managedFields, ...metadata } = stored.object.metadata;
  return { ...version, object: { ...stored.object, metadata } };
}

export function versionOf(state: State | undefined): Version | undefined {
  if (state === undefined) return undefined;
  const { object, encryptionKey, ...version } = state;
  return version;
}

/**
 * Returns whether a version was an object before its value was erased. Only its key can show that.
 * @param clusters - The prefixes besides the usual ones that are known to have a cluster.
 */
export function isErasedObject(
  key: ByteString,
  version: Version | undefined,
  clusters?: ReadonlySet<ByteString>,
): boolean {
  const prefix = version?.isErased ? locate(key)?.prefix : undefined;
  return prefix !== undefined && (USUAL_PREFIXES.includes(prefix) || clusters?.has(prefix) === true);
}

/** The change needs its values. */
export function isObjectChange({ key, before, after }: Pick<Change, "key" | "before" | "after">): boolean {
  return (
    holdsObject(key, before?.value) || holdsObject(key, after?.value) || isErasedObject(key, after ?? before)
  );
}

/** Recognizes the changes of objects in a sequence. An erased one under an unusual prefix counts once that prefix has had an object. */
export class ObjectFilter {
  readonly #clusters = new Set<ByteString>();

  /** @param knownKey - The key of an object. */
  constructor(knownKey?: ByteString) {
    if (knownKey !== undefined) this.#addClusterOf(knownKey);
  }

  passes(change: Change): boolean {
    if (!isObjectChange(change))
      return isErasedObject(change.key, change.after ?? change.before, this.#clusters);
    this.#addClusterOf(change.key);
    return true;
  }

  #addClusterOf(key: ByteString): void {
    if (!USUAL_PREFIXES.some((prefix) => key.startsWith(prefix)))
      this.#clusters.add((locate(key) as Location).prefix);
  }
}

/** Decodes a change that has passed {@link isObjectChange}. */
export function decodeChange(decoder: Decoder, change: Change): ObjectChange {
  const [before, after] = [change.before, change.after].map((version) => stateOf(decoder, version));
  return { ...change, location: locate(change.key) as Location, before, after };
}

/** Returns the scalar values at a path such as `spec.ports.nodePort`. A list on the path contributes each of its items. */
export function valuesAt(state: State | undefined, path: string): Json[] {
  let values: Json[] = state?.object ? [state.object] : [];
  for (const name of path.split("."))
    values = values.flatMap((value) => (isJsonObject(value) ? (value[name] ?? []) : []));
  return values.filter((value) => typeof value !== "object");
}

/** Returns "" if the field is not set. */
export function textAt(state: State | undefined, path: string): string {
  return valuesAt(state, path).join();
}

export function uidOf(state: State | undefined): string | undefined {
  return state?.object?.metadata.uid;
}

export function ownersOf(state: State | undefined) {
  return state?.object?.metadata.ownerReferences ?? [];
}

/** Returns the ServiceAccount of a token Secret. Kubernetes deletes the token with it, although there is no owner reference. */
export function accountOf(
  { resource }: Location,
  state: State | undefined,
): { readonly name: string; readonly uid: string } | undefined {
  if (resource !== "secrets" || textAt(state, "type") !== "kubernetes.io/service-account-token")
    return undefined;
  const annotations = state?.object?.metadata.annotations ?? {};
  const [name, uid] = ["name", "uid"].map((field) => annotations[`kubernetes.io/service-account.${field}`]);
  return name && uid ? { name, uid } : undefined;
}

export function isOwnedByPod(state: State | undefined): boolean {
  return ownersOf(state).some(({ kind }) => kind === "Pod");
}

/** Returns whether the deletion of an object has begun. Helm marks the record of a release with a label. */
export function isMarked(state: State | undefined): boolean {
  const { deletionTimestamp, labels } = state?.object?.metadata ?? {};
  return Boolean(deletionTimestamp) || (labels?.owner === "helm" && /^uninstall/.test(labels.status ?? ""));
}

export function hasFinalizer(state: State | undefined, name: string): boolean {
  return valuesAt(state, "metadata.finalizers").includes(name);
}

export function isLive(state: State | undefined): boolean {
  return state !== undefined && !isMarked(state);
}

export function beginsDeletion({ before, after }: ObjectChange): boolean {
  return isLive(before) && !isLive(after);
}

/** Compares the UIDs. If one cannot be read, a key that was created again holds another object, unless it has the same bytes. */
export function isSameObject(left: State, right: State): boolean {
  if (uidOf(left) && uidOf(right)) return uidOf(left) === uidOf(right);
  return left.createRevision === right.createRevision || hasSameBytes(left, right);
}

/** Returns whether two versions differ at most in what controllers report. */
export function isSameContent(left: State | undefined, right: State | undefined): boolean {
  if (hasSameBytes(left, right)) return true;
  return (
    left?.object !== undefined &&
    right?.object !== undefined &&
    contentOf(left.object) === contentOf(right.object)
  );
}

/** An erased version equals only itself. */
function hasSameBytes(left: Version | undefined, right: Version | undefined): boolean {
  if (left?.isErased || right?.isErased) return left?.modRevision === right?.modRevision;
  return left?.value === right?.value;
}

function contentOf(object: ApiObject): string {
  const {
    metadata: { annotations, ...metadata },
    ...rest
  } = withoutStatus(object);
  return JSON.stringify([metadata, { ...annotations, [ROLLOUT_COUNTER]: undefined }, rest]);
}

/** Returns whether a controller computes an object from another one. */
export function isDerived({ resource, name: objectName }: Location, state: State | undefined): boolean {
  if (state?.object?.metadata.labels?.[AUTOMATIC_API_SERVICE]) return true;
  // An ephemeral claim is named after its pod. A StatefulSet's claim has data, and gets a pod as its owner only when scaled down.
  if (resource === "persistentvolumeclaims")
    return ownersOf(state).some(({ kind, name }) => kind === "Pod" && objectName.startsWith(`${name}-`));
  if (resource !== "endpoints")
    return ownersOf(state).some(({ kind }) => kind === "Pod" || derivedResources.has(resource));
  const { labels, annotations } = state?.object?.metadata ?? {};
  return Object.keys({ ...labels, ...annotations }).some((name) =>
    name.startsWith("endpoints.kubernetes.io/"),
  );
}

/** Applies {@link isDerived} and {@link isReplaceable} to a stored value. */
export async function classifyValue(
  key: ByteString,
  value: ByteString,
): Promise<Readonly<Record<"isDerived" | "isReplaceable", boolean>>> {
  const location = locate(key);
  if (location === undefined) return { isDerived: false, isReplaceable: false };
  const version = { value, lease: NO_LEASE, createRevision: 0, modRevision: 0, version: 0 };
  const state = stateOf(await loadDecoder(), version);
  return { isDerived: isDerived(location, state), isReplaceable: isReplaceable(location, state) };
}

/** Returns whether an object without an owner is due for removal: a finished Job with a time to live, or an old record of Helm. */
export function isExpiring(state: State | undefined): boolean {
  const { owner, status } = state?.object?.metadata.labels ?? {};
  const isFinishedJob = ["spec.ttlSecondsAfterFinished", "status.completionTime"].every(
    (path) => textAt(state, path) !== "",
  );
  return isFinishedJob || (owner === "helm" && status === "superseded");
}

/** Returns whether Kubernetes creates an equivalent of an object whenever one is needed. */
export function isReplaceable(location: Location, state: State | undefined): boolean {
  if (location.resource === "serviceaccounts" && hasAccountSettings(state)) return false;
  return isDerived(location, state) || automaticObjects.has(`${location.resource}/${location.name}`);
}

/** Cloud providers read the identity of a ServiceAccount from its annotations. */
function hasAccountSettings(account: State | undefined): boolean {
  const hasAnnotations = Object.keys(account?.object?.metadata.annotations ?? {}).length > 0;
  return (
    hasAnnotations ||
    ["imagePullSecrets.name", "automountServiceAccountToken"].some((path) => textAt(account, path))
  );
}

/** Returns whether the objects of a resource usually own others, although no chosen change may show that. */
export function isUsualOwner(resource: string): boolean {
  return workloads.has(resource) || isCustomResource(resource);
}

/** The options of a query for objects. Leases are the only objects that are thinned, and no rule needs their past values. An erased object is unreadable. */
export const objectDetail = { hasPrevious: true, skipsRoutine: true, acceptsThinned: true };

/** Yields the decoded changes of the objects in a query. */
export async function* objectChanges(
  store: HistoryStore,
  query: KeySetQuery,
  missing: MissingHandlers,
): AsyncGenerator<ObjectChange, void> {
  let decoder: Decoder | undefined;
  for await (const { changes } of readChanges(store, { ...query, ...objectDetail }, missing)) {
    for (const change of changes.filter(isObjectChange)) {
      decoder ??= await loadDecoder();
      yield decodeChange(decoder, change);
    }
  }
}
