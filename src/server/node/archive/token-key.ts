/**
 * Removes the key that signs tokens from what an archive receives, as backups do. With the key, a reader could act as root
 * in the running cluster, even after losing the root role. A restored cluster creates a new key.
 */

import { decodeAuthRecords, encodeAuthRecords } from "../../../codec/index.ts";
import { EMPTY, fromBytes, toBytes } from "../../../lib/bytes.ts";
import { type Entry, entryType } from "../../raft/index.ts";
import {
  decodeCommandEntry,
  decodeStateChunk,
  encodeProposed,
  encodeStateChunk,
  hasCommandKind,
  type StateMeta,
} from "../../state/index.ts";
import type { MaybeAsyncIterable } from "../../util/maybe-promise.ts";

/** Returns an entry's data, without the key if the entry enables authentication. */
export function dataWithoutTokenKey({ type, data }: Entry): Uint8Array {
  if (type !== entryType.normal || !hasCommandKind(data, "auth")) return data;
  const proposed = decodeCommandEntry(data);
  if (proposed?.command.kind !== "auth" || proposed.command.change.tokenKey === EMPTY) return data;
  const change = { ...proposed.command.change, tokenKey: EMPTY };
  return encodeProposed({ ...proposed, command: { kind: "auth", change } });
}

/** Yields the chunks of a snapshot, without the key in its metadata, and with the member's excluded prefixes. */
export async function* chunksWithoutTokenKey(
  chunks: MaybeAsyncIterable<Uint8Array>,
  excluded?: StateMeta["excluded"],
): AsyncGenerator<Uint8Array> {
  let isFirst = true;
  for await (const bytes of chunks) {
    const chunk = isFirst ? decodeStateChunk(bytes) : undefined;
    isFirst = false;
    if (chunk?.meta === undefined) {
      yield bytes;
      continue;
    }
    const auth =
      chunk.meta.auth === EMPTY
        ? EMPTY
        : fromBytes(encodeAuthRecords({ ...decodeAuthRecords(toBytes(chunk.meta.auth)), tokenKey: EMPTY }));
    yield encodeStateChunk({ ...chunk, meta: { ...chunk.meta, auth, excluded } });
  }
}
