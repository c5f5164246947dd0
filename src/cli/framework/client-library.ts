/** The values of the client library that a command receives when it connects. The library's own index would also load undo. */

export {
  between,
  compare,
  connect,
  fromKey,
  KeyRange,
  MetaStoreError,
  op,
  parseEndpoints,
  prefix,
} from "../../client/index.ts";
