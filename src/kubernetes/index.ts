/** Reads the keys and the stored objects of Kubernetes. See DESIGN.md. */

export { CBC_BLOCK_BYTES, isSameEncryptionKey } from "./encryption.ts";
export {
  builtInOwnerKeysOf,
  COMPACTION_KEY,
  containerKeysOf,
  DEFINITIONS,
  folderOfKey,
  holdsObject,
  isCustomResource,
  isKubernetesObject,
  isNamedIn,
  isSameNamespace,
  isSelfDescribing,
  isTransient,
  isUnwantedRoutine,
  isUnwantedRoutinePrefix,
  type KubernetesObject,
  keyOf,
  keyOfNamespace,
  type Location,
  locate,
  parseKubernetesKey,
  prefixesOfCluster,
  releaseRecordOf,
  routineNameOf,
  USUAL_PREFIXES,
} from "./key.ts";
export { isJsonObject, type Json } from "./message.ts";
export { type ApiObject, type Decoder, loadDecoder, withoutStatus } from "./object.ts";
export { objectNameOf } from "./object-name.ts";
export { hasObjectView, type ObjectView, viewObject } from "./object-view.ts";
