/**
 * The exports of `metastore-kv`: every type of the client, and the following values. After a change, run
 * `npm run docs -- api` to update the API report and the reference.
 */

export type * from "./client/index.ts";
export {
  allKeys,
  between,
  CompactedError,
  ConflictError,
  compare,
  connect,
  ExistsError,
  fromKey,
  InvalidValueError,
  json,
  KeyRange,
  KeyValue,
  LeaseLostError,
  LockLostError,
  LockTimeoutError,
  MetaStoreClient,
  MetaStoreError,
  NotFoundError,
  OutcomeUnknownError,
  op,
  prefix,
  text,
  UndoIncompleteError,
  UndoRejectedError,
  UsageError,
} from "./client/index.ts";
