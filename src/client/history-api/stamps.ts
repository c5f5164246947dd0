/** Reads the stamps of versions: who made each change, when and why. Only MetaStore records them. */

import type { KeyVersion, Stamp as StampMessage } from "../../codec/index.ts";
import { authorKinds, splitAuthor, splitOperation } from "../../lib/api/stamp.ts";
import { limits } from "../../lib/limits.ts";
import { isUnimplemented } from "../errors.ts";
import { allKeys, type Bytes, checkKey, toByteString } from "../kv/key.ts";
import { type CallOptions, callOptionKinds } from "../options.ts";
import type { Scope } from "../scope.ts";
import { methods } from "../transport/methods.ts";
import { checkArgument, checkOptions, kinds } from "../validate.ts";

/**
 * Who made a change, when and why. The names and the note can contain any characters, so escape them for display.
 *
 * @experimental
 */
export interface Stamp {
  /** The name or address of the author, as the server has determined it. It is empty for the kind `"server"`. */
  readonly author: string;
  /**
   * What `author` names.
   *
   * - `"user"`: an authenticated user.
   * - `"certificate"`: the common name of a verified client certificate, while authentication is disabled.
   * - `"address"`: the client's IP address, if it has neither. It is `"unknown"` for a Unix socket.
   * - `"server"`: the cluster made the change itself, as when a lease expires.
   */
  readonly authorKind: "user" | "certificate" | "address" | "server";
  /**
   * The name that the client gave itself with {@link ConnectOptions.author}. It is present only for the kind `"address"`.
   * Nothing has verified it, so never treat it as the name of a user.
   */
  readonly unverifiedName?: string;
  /** The commit time, accurate to the second, or undefined if the cluster did not record it. */
  readonly time: Date | undefined;
  /** The note that the author gave, or an empty string. */
  readonly note: string;
  /** The ID of the operation that the change is a part of, if any. */
  readonly operation?: string;
  /** Present if `metastore import --dir` has made the change. */
  readonly isDirectoryImport?: true;
}

/** Size of the keys at which a request is full, in bytes. Every server accepts a request of this size. */
const BATCH_KEY_BYTES_MAX = limits.grpcOverheadBytes / 2;

/** Implements `stamps()`. */
export async function readStamps(
  scope: Scope,
  versions: readonly { readonly key: Bytes; readonly revision: number }[],
  options: CallOptions,
): Promise<(Stamp | undefined)[]> {
  checkArgument("stamps", "the versions", versions, kinds.list);
  checkOptions("stamps", options, callOptionKinds);
  const prefixed = versions.map((version) => {
    checkArgument("stamps", "each version", version, kinds.object);
    checkKey("stamps", version.key);
    checkArgument("stamps", "each revision", version.revision, kinds.whole);
    return scope.prefix.addTo({ key: toByteString(version.key), revision: version.revision });
  });
  return scope.run("stamps", allKeys, async () => {
    const stamps: (Stamp | undefined)[] = [];
    try {
      for (const batch of batchesOf(prefixed)) {
        const { innerCaller } = scope.parts;
        const response = await innerCaller.callWithRetries(methods.stamps, { versions: batch }, options);
        for (const stamp of response.stamps) stamps.push(toStamp(stamp));
      }
    } catch (error) {
      if (!isUnimplemented(error)) throw error;
    }
    return prefixed.map((_, index) => stamps[index]);
  });
}

function* batchesOf(versions: readonly KeyVersion[]): Generator<KeyVersion[]> {
  let batch: KeyVersion[] = [];
  let keyBytes = 0;
  for (const version of versions) {
    const isFull =
      batch.length === limits.stampsPerRequestMax || keyBytes + version.key.length > BATCH_KEY_BYTES_MAX;
    if (isFull && batch.length > 0) {
      yield batch;
      batch = [];
      keyBytes = 0;
    }
    batch.push(version);
    keyBytes += version.key.length;
  }
  if (batch.length > 0) yield batch;
}

export function toStamp(message: StampMessage): Stamp | undefined {
  const { author, authorKind, timeMs, note } = message;
  const { undoes: _, ...operationFields } = splitOperation(message.operation);
  const kind = authorKinds[authorKind - 1];
  const time = timeMs === 0 ? undefined : new Date(timeMs);
  return kind && { ...splitAuthor(kind, author), authorKind: kind, time, note, ...operationFields };
}
