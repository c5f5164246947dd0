/** Object stores (a directory or S3), and the compression and encryption of their objects. See ../DESIGN.md. */

export { filesBeside, filesIn, openBackup, StoredBackups, splitLocation } from "./backups.ts";
export { collect } from "./byte-streams.ts";
export {
  type DecodeOptions,
  decodeObject,
  decodeStream,
  encodeObject,
  encodeStream,
  extensionOf,
} from "./encoding.ts";
export { encryptionFlags, identityFlags } from "./flags.ts";
export { createKeyFile } from "./key-file.ts";
export {
  type Encryption,
  type EncryptionFlagValues,
  encryptionOf,
  generateKeyPair,
  identitiesOf,
  type KeyPair,
} from "./keys.ts";
export {
  assertValidKey,
  compareKeys,
  isObjectMissing,
  type ObjectStore,
  ObjectStoreError,
  type StoredObject,
  type StoreFailureReason,
} from "./object-store.ts";
export { type Location, openStore, parseLocation, type StoreOptions } from "./open-store.ts";
