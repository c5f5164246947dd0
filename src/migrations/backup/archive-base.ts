/** The base of a chain from before timelines has a fingerprint, from which the chain's folder takes its timeline too. */

import { decodeStateChunk, encodeStateChunk } from "../../server/state/index.ts";
import { digestOf, earlierTimeline, startMsOf } from "../fingerprint.ts";
import { fingerprintIn, upgradeChunk } from "../state/index.ts";

/** Yields the chunks of a base in today's format. Only the first one can differ. */
export async function* upgradeBase(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let isFirst = true;
  for await (const chunk of chunks) {
    yield isFirst ? withTimeline(chunk) : chunk;
    isFirst = false;
  }
}

function withTimeline(chunk: Uint8Array): Uint8Array {
  const fingerprint = fingerprintIn(chunk);
  if (fingerprint === undefined) return chunk;
  const record = earlierTimeline(digestOf(fingerprint), startMsOf(fingerprint));
  const timeline = { records: [record], pending: undefined, fingerprint: record.id };
  const state = decodeStateChunk(upgradeChunk(chunk));
  return encodeStateChunk({ ...state, meta: { ...state.meta!, timeline } });
}
