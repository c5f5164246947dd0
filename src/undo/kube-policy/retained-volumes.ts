/**
 * Keeps the reclaim policy Retain of a deleted volume. Administrators set it on a terminating volume in order to save the data, so no
 * stored version has that policy without the mark. This is the only value that an undo edits.
 */

import type { Decoder } from "../../kubernetes/index.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import { isLive, stateOf, versionOf } from "../change-sets/cascades/object-state.ts";
import { type Candidate, isRetained, joinRemarks, losesRetain } from "./object-rules.ts";

/**
 * Both words have six bytes, so no length changes in protobuf, CBOR or JSON. If the edited value decodes to the policy Retain, the edit
 * has replaced that field, and therefore nothing else.
 */
export function withRetainKept(decoder: Decoder, candidate: Candidate): Candidate {
  const { wanted, current, lastStored, remark } = candidate;
  const version = versionOf(wanted);
  if (version === undefined || isLive(current) || !losesRetain(wanted, current ?? lastStored))
    return candidate;
  for (const { index, 0: word } of version.value.matchAll(/Delete/g)) {
    const value = `${version.value.slice(0, index)}Retain${version.value.slice(index + word.length)}`;
    const edited = stateOf(decoder, { ...version, value: value as ByteString });
    if (isRetained(edited))
      return {
        ...candidate,
        wanted: edited,
        remark: joinRemarks(remark, "it keeps the reclaim policy Retain"),
      };
  }
  return candidate;
}
